"""`stonecrop admin user`, `group`, `policy` and `key`, by what the user may do afterwards."""

import json

import boto3
import pytest
from botocore.exceptions import ClientError

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, admin, s3_client


@pytest.fixture
def own(make_server):
    return make_server().start()


def ask(own, line):
    done = admin(own.admin_port, "--json", *line.split())
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def refusal(own, *words):
    done = admin(own.admin_port, *words)
    assert done.returncode == 1, done
    return done.stderr.decode()


def policy(effect):
    return {"Version": "2012-10-17", "Statement": [{"Effect": effect, "Action": "s3:*", "Resource": "*"}]}


def test_each_command_changes_what_a_user_may_do(own, tmp_path):
    for effect in ("Allow", "Deny"):
        (tmp_path / effect).write_text(json.dumps(policy(effect)))
    ask(own, "user create ann")
    key = ask(own, "key create ann")
    ann = s3_client(own.endpoint, key["access_key"], key["secret_key"])

    def after(*lines):
        for line in lines:
            ask(own, line)
        try:
            return ann.list_buckets() and "served"
        except ClientError as error:
            return error.response["Error"]["Code"]

    assert after("policy attach AmazonS3ReadOnlyAccess --user ann") == "served"
    assert after("policy detach AmazonS3ReadOnlyAccess --user ann") == "AccessDenied"
    assert after("group create all", f"policy create p {tmp_path}/Allow", "policy attach p --group all", "group add-user all ann") == "served"
    assert ask(own, "user show ann") == {"groups": ["all"], "policies": [], "inline_policies": [], "keys": [key["access_key"]]}
    assert "has members" in refusal(own, "group", "remove", "all") and "attached" in refusal(own, "policy", "remove", "p")
    assert ask(own, "group show all") == {"users": ["ann"], "policies": ["p"], "inline_policies": []}
    assert after(f"key disable ann {key['access_key']}") == "InvalidAccessKeyId"
    assert ask(own, "key list ann")["keys"][0]["status"] == "Inactive"
    assert after(f"key enable ann {key['access_key']}") == "served"
    assert after("group remove-user all ann") == "AccessDenied"
    assert after("group add-user all ann", *[f"policy update p {tmp_path}/Deny"] * 6) == "AccessDenied"
    assert ask(own, "policy show p") == policy("Deny")
    ask(own, f"key remove ann {ask(own, 'key create ann')['access_key']}")
    assert len(ask(own, "key list ann")["keys"]) == 1
    assert after("user remove ann", "group remove all", "policy remove p") == "InvalidAccessKeyId"
    assert ask(own, "user list") == {"users": []} and ask(own, "group list") == {"groups": []}
    assert 'policy "p" does not exist' in refusal(own, "policy", "show", "p") and "NoSuchEntity" in refusal(own, "user", "show", "ann")
    assert refusal(own, "key", "create", "")


def test_what_the_iam_api_has_made_is_listed_and_removed(own):
    iam = boto3.client("iam", REGION, endpoint_url=own.endpoint, aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY)
    # More than one page.
    names = [f"user+{number:03}" for number in range(102)]
    for name in names:
        iam.create_user(UserName=name)
    iam.put_user_policy(UserName=names[0], PolicyName="inline", PolicyDocument=json.dumps(policy("Allow")))
    ask(own, f"user remove {names[0]}")
    assert [user["name"] for user in ask(own, "user list")["users"]] == names[1:]
