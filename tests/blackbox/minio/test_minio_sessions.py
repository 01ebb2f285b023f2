"""Sessions as MinIO's clients request them: AssumeRole without a role, and the tokens of common OpenID Connect providers."""

import json
import time
from datetime import datetime, timezone
from types import SimpleNamespace

import pytest
from botocore.auth import SigV4Auth

from support.errors import code
from support.http_mock import Handler
from support.identities import Identity, allow, policy, trust
from support.minio_policies.store import Store
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY
from support.web_identity import Issuer, assume, sts

pytestmark = pytest.mark.first_answer  # These clients do not outlast the failure of their node.

PLACEHOLDER = {"RoleArn": "arn:xxx:xxx:xxx:xxxx", "RoleSessionName": "browser"}


def restricted(caller, *statements):
    return caller.session(caller.sts.assume_role(**PLACEHOLDER, Policy=policy(*statements))["Credentials"])


def test_a_session_without_a_role_has_what_both_policies_allow(server, s3, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    user = root.user(bucket, allow("s3:PutObject"))
    arn = user.sts.get_caller_identity()["Arn"]
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(allow("s3:PutObject", f"arn:aws:s3:::{bucket}/*", Principal={"AWS": arn})))
    for caller, read in [(root, None), (user, "AccessDenied")]:
        session = restricted(caller, allow("s3:*", f"arn:aws:s3:::{bucket}/ann/*"))
        assert [code(session.s3.put_object, Bucket=bucket, Key=key) for key in ("ann/a", "bob/a")] == [None, "AccessDenied"]
        assert code(session.s3.get_object, Bucket=bucket, Key="ann/a") == read
        assert code(session.s3.delete_bucket_policy, Bucket=bucket) == "AccessDenied"


def test_a_restricted_session_cannot_widen_itself(server, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    user = root.user(bucket, allow("*"))
    trusted = trust({"AWS": user.sts.get_caller_identity()["Arn"]})
    role = {"RoleArn": root.iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=trusted)["Role"]["Arn"], "RoleSessionName": "wide"}
    assert code(user.sts.assume_role, **role) is None
    for caller in (root, user):
        session = restricted(caller, allow("s3:GetObject"))
        assert code(session.sts.assume_role, **role) == code(session.sts.assume_role, **PLACEHOLDER) == "AccessDenied"
        assert code(session.sts.get_session_token) == code(session.iam.create_access_key) == "AccessDenied"
    admin = SimpleNamespace(endpoint=f"http://127.0.0.1:{server.admin_port}")
    assert [send(admin, "GET", "/admin/v2/certificates", who=who).status for who in (root, restricted(root, allow("s3:*")))] == [200, 403]


def test_a_session_without_a_role_has_a_bounded_duration_and_no_tags(server):
    client = Identity(server, ACCESS_KEY, SECRET_KEY).sts
    for more, hours in [({}, 1), ({"Policy": policy(allow("s3:*"))}, 36)]:
        expires = client.assume_role(**PLACEHOLDER, **more, DurationSeconds=7 * 86_400)["Credentials"]["Expiration"]
        assert round((expires - datetime.now(timezone.utc)).total_seconds() / 3600) == hours
    assert code(client.assume_role, **PLACEHOLDER, Tags=[{"Key": "a", "Value": "b"}]) == "ValidationError"
    for mistyped in ("arn:aws:iam:123456789012:role/reader", "arn:aws:sts::123456789012:assumed-role/reader/x"):
        assert code(client.assume_role, RoleArn=mistyped, RoleSessionName="any") == "AccessDenied"


@pytest.mark.parametrize(
    ("fields", "status"), [("PolicyArns=", 200), ("PolicyArns=ARN", 400), ("PolicyArns.member.0.arn=ARN", 400), ("Policy=", 400)]
)
def test_a_malformed_restriction_gives_no_session(server, fields, status):
    form = f"Action=AssumeRole&Version=2011-06-15&{fields}".encode()
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    assert send(server, "POST", "/", form, headers, signer=lambda keys, _, region: SigV4Auth(keys, "sts", region)).status == status


def test_a_session_without_a_role_ends_with_its_key(server, bucket):
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    user = root.user(bucket, allow("s3:*"))
    session = restricted(user, allow("s3:*"))
    assert code(session.s3.list_buckets) is None
    root.iam.update_access_key(UserName=bucket, AccessKeyId=user.access_key, Status="Inactive")
    assert code(session.s3.list_buckets) == "InvalidToken"


@pytest.fixture
def provider():
    """An issuer whose key names no algorithm, and whose UserInfo endpoint knows the access tokens in `users`."""
    issuer = Issuer()
    issuer.users = {}

    class UserInfo(Handler):
        def do_GET(self):
            endpoints = {f"{name}_endpoint": f"{issuer.url}/{name}" for name in ("authorization", "token", "userinfo")}
            keys = [{name: value for name, value in issuer.key().items() if name != "alg"}]
            found = endpoints | {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys", "keys": keys}
            if self.path.endswith("/userinfo"):
                found = issuer.users.get(self.headers["Authorization"].removeprefix("Bearer "))
            self.reply(200 if found else 401, json.dumps(found).encode())

    issuer.server.RequestHandlerClass = UserInfo
    yield issuer
    issuer.server.shutdown()


def login(server, token, **more):
    """Returns whether the session may create a bucket, or the code of the refusal."""
    keys = sts(server, "AssumeRoleWithWebIdentity", WebIdentityToken=token, **more)
    return keys[0] if len(keys) == 1 else code(Identity(server, *keys).s3.create_bucket, Bucket=f"b-{time.time_ns()}") is None


def start(make_server, provider, *flags):
    return make_server(flags=["--oidc-issuer", provider.url, "--oidc-client-id", "app", *flags]).start()


def test_a_fixed_policy_applies_to_every_valid_token(make_server, provider):
    server, now = start(make_server, provider, "--oidc-policy", "AmazonS3ReadOnlyAccess"), int(time.time())
    for token in [
        provider.token(policy="AmazonS3FullAccess"),
        provider.token(aud="account", azp="app"),
        provider.token(nbf=now + 50),
        provider.token(exp=int(time.time())),
        provider.token({"alg": "RS384"}, digest="SHA-384"),
        provider.token({"alg": "RS512"}, digest="SHA-512"),
    ]:
        assert login(server, token, RoleArn="arn:minio:iam:::role/any") is False
    for token in [provider.token(aud="account", azp="other"), provider.token(nbf=now + 600), provider.token({"alg": "RS512"})]:
        assert login(server, token) == "InvalidIdentityToken"


def test_a_minio_policy_denies_a_long_login(make_server, provider):
    server = start(make_server, provider)
    long = {
        "Effect": "Deny",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"NumericGreaterThan": {"sts:DurationSeconds": "1800"}},
    }
    others = {"Effect": "Deny", "NotAction": "s3:*", "Resource": "arn:aws:s3:::*"}
    assert Store(server.host).accepts_policy("brief", json.loads(policy(allow("s3:*", "arn:aws:s3:::*"), long, others)))
    token = provider.token(policy="brief")
    assert [login(server, token, DurationSeconds=1800), login(server, token)] == [True, "AccessDenied"]


def test_a_minio_policy_sees_the_claims(make_server, provider):
    server = start(make_server, provider)
    own = allow("s3:*", "arn:aws:s3:::${jwt:preferred_username}-*", Condition={"ForAnyValue:StringEquals": {"jwt:groups": "staff"}})
    assert Store(server.host).accepts_policy("own", json.loads(policy(own)))
    many = [f"group-{number}" for number in range(50)]
    for name, groups, expected in [("b", [*many, "staff"], True), ("b", many, False), ("c", ["staff"], False), ("*", ["staff"], False)]:
        assert login(server, provider.token(policy="own", preferred_username=name, groups=groups)) is expected


def test_userinfo_supplies_the_claims_that_a_token_lacks(make_server, provider):
    server = start(make_server, provider, "--oidc-userinfo", "--oidc-policy-claim", "access.app.roles")
    full, reader = ({"app": {"roles": [name]}} for name in ("AmazonS3FullAccess", "AmazonS3ReadOnlyAccess"))
    token = provider.token()
    provider.users = {
        "of-ann": {"sub": "ann", "access": full},
        "of-bob": {"sub": "bob", "access": full},
        token: {"sub": "ann", "access": reader},
    }
    assert login(server, token, WebIdentityAccessToken="of-ann") is True
    assert login(server, token) is False
    assert login(server, provider.token(access=reader), WebIdentityAccessToken="of-ann") is False
    for access_token in ("of-bob", "unknown", "line\nbreak"):
        assert login(server, token, WebIdentityAccessToken=access_token) == "InvalidIdentityToken"


def test_a_trust_policy_sees_the_authorized_party_as_the_audience(make_server, provider):
    root = Identity(make_server(flags=["--private-issuers"]).start(), ACCESS_KEY, SECRET_KEY)
    arn = root.iam.create_open_id_connect_provider(Url=provider.url, ClientIDList=["app", "other"])["OpenIDConnectProviderArn"]
    trusted = trust({"Federated": arn}, "sts:AssumeRoleWithWebIdentity", Condition={"StringEquals": {f"{provider.host}:aud": "app"}})
    role = root.iam.create_role(RoleName="web", AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    assert [code(assume, root, role, provider.token(aud="account", azp=party)) for party in ("app", "other")] == [None, "AccessDenied"]


def test_the_secret_of_a_session_has_no_slash(server):
    sts = Identity(server, ACCESS_KEY, SECRET_KEY).sts
    assert all("/" not in sts.assume_role(**PLACEHOLDER)["Credentials"]["SecretAccessKey"] for _ in range(20))
