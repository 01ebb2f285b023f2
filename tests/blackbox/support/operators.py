"""Users with admin permissions, and the requests that they sign."""

import json
import os
import subprocess
import urllib.parse
import uuid

from botocore.exceptions import ClientError

from support.browser import client
from support.forgery import HTTP, request
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary


def allow(*actions, **more):
    return {"Effect": "Allow", "Action": list(actions), "Resource": "*"} | more


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def outcome(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "served"


class Signer:
    """Credentials for one server. The default is the root key."""

    def __init__(self, server, access_key=ACCESS_KEY, secret_key=SECRET_KEY, token=None, user=None):
        self.server, self.keys, self.token, self.user = server, (access_key, secret_key), token, user

    def client(self, service):
        return client(self.server, service, *self.keys, self.token)

    def new_user(self, *statements):
        name, iam = f"user-{uuid.uuid4().hex[:8]}", self.client("iam")
        iam.create_user(UserName=name)
        key = iam.create_access_key(UserName=name)["AccessKey"]
        user = Signer(self.server, key["AccessKeyId"], key["SecretAccessKey"], user=name)
        if statements:
            self.grant(user, *statements)
        return user

    def grant(self, user, *statements):
        assert self.iam("PutUserPolicy", UserName=user.user, PolicyName="own", PolicyDocument=policy(*statements)).status == 200

    def session(self, **parameters):
        keys = self.client("sts").assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="own", **parameters)["Credentials"]
        return Signer(self.server, keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"], self.user)

    def send(self, method, path, body=b"", service="s3"):
        url, headers, body = request(self.server, method, path, body, "signed", "header", *self.keys, self.server.admin_port, service)
        return HTTP.request(method, url, headers=headers, body=body)

    def iam(self, action, **parameters):
        """Calls IAM without boto3, which rejects extension parameters."""
        return self.send("POST", "/", urllib.parse.urlencode({"Action": action} | parameters).encode(), "iam")

    def run(self, line):
        own = {"AWS_ACCESS_KEY_ID": self.keys[0], "AWS_SECRET_ACCESS_KEY": self.keys[1], "AWS_SESSION_TOKEN": self.token or ""}
        words = [str(binary()), "admin", "--json", "--endpoint", f"http://127.0.0.1:{self.server.admin_port}", *line.split()]
        return subprocess.run(words, env=os.environ | own, capture_output=True, text=True, timeout=60)

    def admin(self, line):
        done = self.run(line)
        assert done.returncode == 0, done
        return json.loads(done.stdout)

    def refusal(self, line):
        done = self.run(line)
        assert done.returncode in (1, 2), done
        return done.stderr
