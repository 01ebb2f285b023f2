"""Archives in the form in which MinIO exports its IAM and the metadata of its buckets, and takes them in."""

import io
import json
import zipfile


def archive(files, encoding="utf-8"):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as writing:
        for name, content in files.items():
            writing.writestr(name, (content if isinstance(content, str) else json.dumps(content)).encode(encoding))
    return packed.getvalue()


def secret(access_key):
    return f"secret-of-{access_key}"


def statement(effect, actions, resource="*", **more):
    return {"Effect": effect, "Action": actions.split(), "Resource": [f"arn:aws:s3:::{resource}"], **more}


def policy(*statements):
    return {"Version": "2012-10-17", "Statement": list(statements)}


def iam(policies, users, groups, accounts, disabled=()):
    """The files of an export. `users` have their policies, `groups` these and their members, `accounts` what differs from the usual."""

    def status(name):
        return "disabled" if name in disabled else "enabled"

    usual = {"groups": None, "claims": {}, "sessionPolicy": None, "status": "on", "expiration": "1970-01-01T00:00:00Z"}
    files = {
        "policies": policies,
        "users": {name: {"secretKey": secret(name), "status": status(name)} for name in users},
        "groups": {name: {"version": 1, "status": status(name), "members": members} for name, (_, members) in groups.items()},
        "svcaccts": {name: usual | {"accessKey": name, "secretKey": secret(name)} | own for name, own in accounts.items()},
        "user_mappings": {name: {"version": 1, "policy": own} for name, own in users.items() if own},
        "group_mappings": {name: {"version": 1, "policy": own} for name, (own, _) in groups.items()},
    }
    return {f"iam-assets/{name}.json": content for name, content in files.items()}
