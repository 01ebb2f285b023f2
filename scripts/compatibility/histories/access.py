"""Histories of keys and permissions."""

import subprocess

from support.identities import Identity, allow, policy, trust
from support.kept_history import ACCESS_TIME, CHART_USERS, clock_at, contents, rights
from support.kept_sites import SHARDED_SIZE
from support.minio_admin import raw
from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary

from .recording import Manifest, Recording

# What the Helm chart of release 0.7 attached in place of MinIO's policies.
CHART_POLICIES = {"readwrite": "AmazonS3FullAccess", "readonly": "AmazonS3ReadOnlyAccess", "consoleAdmin": "AdministratorAccess"}


def keys(store: Recording) -> Manifest:
    """SSE-KMS objects of 0.6, which recorded no fingerprints of keys. Killed."""
    store.use("0.6")
    subprocess.run([binary(), "key", "create", "kept", "--key-file", store.root / "keys.toml"], check=True, capture_output=True)
    home = store.start().home
    home.s3.create_bucket(Bucket="secrets")
    for size in (100, SHARDED_SIZE):
        home.put("secrets", str(size), size, ServerSideEncryption="aws:kms", SSEKMSKeyId="kept")
    assert not any(b"agreed/fingerprint" in path.read_bytes() for path in home.disks[0].glob("meta/*/*"))
    return {"contents": contents(home), "level": store.level()}


def access(store: Recording) -> Manifest:
    """A store of 0.7 with the Helm chart's plan, manual revocations, sessions and rate limits. Killed."""
    home = store.use("0.7").home
    store.provision({user: CHART_POLICIES[name] for user, name in CHART_USERS.items()})
    with clock_at(home, ACCESS_TIME):
        store.start()
        root = Identity(home, ACCESS_KEY, SECRET_KEY)
        home.s3.create_bucket(Bucket="throttled")
        for bucket in ("guarded", "published"):
            home.put(bucket, "a")
        credentials = {name: [name, f"secret-of-{name}"] for name in CHART_USERS}
        credentials |= start_sessions(root)
        assert rights(home, credentials) == dict.fromkeys(credentials, "rw") | {"reader": "r", "session of reader": "r"}
        revoke(store, root)
        credentials["new secret of rotated"] = ["rotated", "another-secret"]
        store.admin("limit", "delete", "--key", "reader")
        store.admin("limit", "set", "--bucket", "throttled", "--write-requests", "1")
        store.stop()
        store.start()
        manifest = {"contents": contents(home), "level": store.level(), "limits": store.admin("limit", "list")}
        return manifest | {"credentials": credentials, "rights": rights(home, credentials)}


def start_sessions(root: Identity) -> dict[str, list[str]]:
    """Starts a session of each user that is not rotated, and of two roles."""
    users = {name: Identity(root.server, name, f"secret-of-{name}") for name in CHART_USERS if name != "rotated"}
    responses = {name: user.sts.get_session_token() for name, user in users.items()}
    iam, trusted = root.iam, trust({"AWS": users["operator"].sts.get_caller_identity()["Arn"]})
    for name in ("kept-role", "deleted-role"):
        arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
        iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=policy(allow("s3:*")))
        responses[name] = users["operator"].sts.assume_role(RoleArn=arn, RoleSessionName="kept")
    fields = ("AccessKeyId", "SecretAccessKey", "SessionToken")
    return {f"session of {name}": [response["Credentials"][field] for field in fields] for name, response in responses.items()}


def revoke(store: Recording, root: Identity) -> None:
    """Revokes grants of the plan manually, each in another way."""
    iam = root.iam
    for name in ("detached", "deleted"):
        iam.detach_user_policy(UserName=name, PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    for name in ("keyless", "deleted"):
        store.admin("key", "delete", name, name)
    iam.delete_user(UserName="deleted")
    store.admin("key", "disable", "disabled", "disabled")
    assert raw(root.server, "PUT", "add-user?accessKey=rotated", {"secretKey": "another-secret", "status": "enabled"}).status == 200
    iam.delete_role_policy(RoleName="deleted-role", PolicyName="own")
    iam.delete_role(RoleName="deleted-role")
    root.s3.delete_bucket_policy(Bucket="published")
