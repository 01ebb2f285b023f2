"""Accounts, users and policies, with fixtures that create and delete them."""

import json
import os
import subprocess

import boto3
import botocore.config
import pytest

from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, Server, binary

CONFIG = botocore.config.Config(retries={"total_max_attempts": 1}, s3={"addressing_style": "path"})


class Identity:
    """Somebody who signs: makes clients of the three services."""

    def __init__(self, server, access_key, secret_key, token=None):
        self.server, self.access_key, self.secret_key, self.token = server, access_key, secret_key, token

    def client(self, service):
        return boto3.client(
            service,
            endpoint_url=self.server.endpoint,
            region_name=REGION,
            aws_access_key_id=self.access_key,
            aws_secret_access_key=self.secret_key,
            aws_session_token=self.token,
            config=CONFIG.merge(botocore.config.Config(signature_version="s3v4")) if service == "s3" else CONFIG,
        )

    @property
    def s3(self):
        return self.client("s3")

    @property
    def iam(self):
        return self.client("iam")

    @property
    def sts(self):
        return self.client("sts")

    def session(self, credentials):
        return Identity(self.server, credentials["AccessKeyId"], credentials["SecretAccessKey"], credentials["SessionToken"])

    def user(self, name, *statements, **more):
        """Makes a user with an inline policy and a key."""
        self.iam.create_user(UserName=name, **more)
        if statements:
            self.iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
        return self.key(name)

    def key(self, name):
        key = self.iam.create_access_key(UserName=name)["AccessKey"]
        return Identity(self.server, key["AccessKeyId"], key["SecretAccessKey"])


def statement(effect, actions, resources="*", **more):
    return {"Effect": effect, "Action": actions, "Resource": resources, **more}


def allow(actions, resources="*", **more):
    return statement("Allow", actions, resources, **more)


def deny(actions, resources="*", **more):
    return statement("Deny", actions, resources, **more)


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def trust(principal, action="sts:AssumeRole", **more):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Principal": principal, **more}]})


@pytest.fixture(scope="module")
def identities(tmp_path_factory):
    """A server of its own: the suites on a shared cluster see no users."""
    server = Server(tmp_path_factory.mktemp("identities"), disks=4).start()
    yield server
    server.kill()


@pytest.fixture
def root(identities):
    return Identity(identities, ACCESS_KEY, SECRET_KEY)


@pytest.fixture
def name(request):
    """A name that no other test uses."""
    return request.node.name.removeprefix("test_")[:40].strip("_")


@pytest.fixture
def bucket(root, name):
    bucket = name.replace("_", "-")
    root.s3.create_bucket(Bucket=bucket)
    root.s3.put_object(Bucket=bucket, Key="key", Body=b"content")
    return bucket


def admin(server, *words, secret_key=SECRET_KEY):
    environment = {**os.environ, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": secret_key}
    command = [str(binary()), "admin", "--endpoint", f"http://127.0.0.1:{server.admin_port}", *words]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)


def account(server, name, *more):
    made = admin(server, "account", "create", name, "--json", *more)
    assert made.returncode == 0, made.stderr
    described = json.loads(made.stdout)
    return described, Identity(server, described["access_key"], described["secret_key"])
