"""`stonecrop public` and plans never leave a bucket more open than they say."""

import json

import pytest
import urllib3

from support.identities import Identity, allow, policy
from support.stonecrop import wait_until

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]
HTTP = urllib3.PoolManager(retries=False)
FROM_LOOPBACK = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}


def for_everyone(bucket, **more):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"} | more
    return {"Statement": [{name: value for name, value in statement.items() if value}]}


def anonymous_put(server, bucket):
    return HTTP.request("PUT", f"{server.endpoint}/{bucket}/key").status


@pytest.mark.parametrize(
    ("condition", "status"),
    [
        (FROM_LOOPBACK, 200),
        ({"StringEquals": {"aws:userid": "anonymous"}}, 200),
        ({"StringLike": {"aws:PrincipalArn": "arn:aws:iam::*:user/ann"}}, 403),
    ],
)
def test_none_fails_exactly_while_an_anonymous_request_can_meet_a_condition(run, server, s3, bucket, condition, status):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(for_everyone(bucket, Condition=condition)))
    assert anonymous_put(server, bucket) == status
    if status == 200:
        run("public", f"s3://{bucket}", "none", code=1, said="still public")
    else:
        run("public", f"s3://{bucket}/a/", "none")


def test_none_on_a_prefix_fails_while_a_shorter_prefix_can_be_listed(run, s3, bucket):
    listing = {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}", "Condition": {"StringEquals": {"s3:prefix": ["", "pub/"]}}}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(for_everyone(bucket, **listing)))
    run("public", f"s3://{bucket}/hr/", "none", code=1, said="still public")


def test_acls_of_objects_are_disabled_or_mentioned(run, server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="hr/key", ACL="public-read")
    assert "is private" in run("public", f"s3://{bucket}")
    s3.delete_public_access_block(Bucket=bucket)
    for told in (run("public", f"s3://{bucket}"), run("public", f"s3://{bucket}/hr/", "none")):
        assert "public ACL" in told and "is private" not in told
    user = Identity(server, run.environment["AWS_ACCESS_KEY_ID"], run.environment["AWS_SECRET_ACCESS_KEY"]).user(
        f"of-{bucket}", allow(["s3:Get*", "s3:*BucketPolicy"])
    )
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    run("public", f"s3://{bucket}", "none", code=1, said="IgnorePublicAcls", **keys)


def test_excluded_actions_and_a_block_are_shown(run, s3, bucket):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(for_everyone(bucket, Action=None, NotAction="s3:DeleteObject")))
    assert run.json("public", f"s3://{bucket}")[0]["actions"] == ["all but s3:DeleteObject"]
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    run("public", f"s3://{bucket}", said="RestrictPublicBuckets")


def test_a_plan_that_becomes_narrower_is_applied(make_server, tmp_path):
    file = tmp_path / "plan.json"
    server = make_server(flags=["--provision", str(file), "--create-bucket", "reverted"])

    def start(action, *buckets):
        file.write_text(json.dumps({"policies": [{"name": "own", "policy": json.loads(policy(allow(action)))}], "buckets": buckets}))
        return server.restart() if server.process else server.start()

    start("s3:GetObject", "reverted:download")
    start("s3:*", "reverted:public", "dropped:public", {"name": "closed", "policy": for_everyone("closed", Condition=FROM_LOOPBACK)})
    wait_until(lambda: anonymous_put(server, "closed") == 200)
    assert "WARN" not in server.log()
    start("s3:GetObject", "reverted:download", "dropped", "closed:private")
    wait_until(lambda: [anonymous_put(server, bucket) for bucket in ("reverted", "dropped", "closed")] == [403] * 3)
    assert "WARN" not in server.log()
