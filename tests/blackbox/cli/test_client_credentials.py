"""Temporary credentials of the client: session tokens, `credential_process` and `role_arn`."""

import datetime
import json
import re
import time
import urllib.request

import pytest

from support.commands import Commands
from support.gateway import Gateway, refusal
from support.identities import Identity, allow, trust
from support.stonecrop import ACCESS_KEY, SECRET_KEY

KEYS = f"aws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n"
OUTPUT = {"Version": 1, "AccessKeyId": ACCESS_KEY, "SecretAccessKey": SECRET_KEY}


@pytest.fixture
def store(server):
    with Gateway(server) as gateway:
        yield gateway


@pytest.fixture
def run(store, tmp_path):
    commands = Commands(tmp_path, store.endpoint)
    commands.environment |= {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None, "AWS_CONFIG_FILE": "config"}
    return commands


@pytest.fixture
def key(s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"hello")
    return f"s3://{bucket}/key"


@pytest.fixture
def reader(server, bucket, tmp_path):
    """Makes the default profile a role that may only read. Its source profile has a `credential_process`."""
    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    user = root.user(bucket, allow("s3:ListAllMyBuckets"))
    trusted = trust({"AWS": root.iam.get_user(UserName=bucket)["User"]["Arn"]}, Condition={"StringEquals": {"sts:ExternalId": "a+b"}})
    arn = root.iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:Get*", "s3:List*"], "Resource": "*"}]}
    root.iam.put_role_policy(RoleName=bucket, PolicyName="read", PolicyDocument=json.dumps(policy))
    (tmp_path / "keys").write_text(json.dumps(OUTPUT | {"AccessKeyId": user.access_key, "SecretAccessKey": user.secret_key}))
    role = f"role_arn = {arn}\nsource_profile = user\nduration_seconds = 900\n"
    (tmp_path / "config").write_text(f"[default]\n{role}external_id = a+b\n[profile stranger]\n{role}[profile user]\ncredential_process = cat keys")


def test_a_program_runs_once_and_leaves_standard_input_alone(run, s3, bucket, tmp_path):
    (tmp_path / "my keys").write_text(f"cat >> calls; echo called >> calls; echo '{json.dumps(OUTPUT)}'")
    (tmp_path / "config").write_text('[default]\ncredential_process = "sh" "my keys"')
    run("put", f"s3://{bucket}/key", standard_input=bytes(33 << 20))
    assert s3.head_object(Bucket=bucket, Key="key")["ContentLength"] == 33 << 20
    run("ls", AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY)
    run("ls", f"s3://{bucket}", "--no-sign-request", code=1, said="access denied")
    assert (tmp_path / "calls").read_text() == "called\n"


def test_a_role_signs_requests_and_links(run, reader, key):
    assert run("cat", key) == "hello"
    run("put", key, code=1, said="access denied")
    run("cat", key, "--profile", "stranger", code=1, said="(AccessDenied)")
    with urllib.request.urlopen(run("share", key).strip()) as response:
        assert response.read() == b"hello"


def test_a_session_is_replaced_before_it_expires(run, store, reader, key):
    def rule(request):
        status, headers, content = request.forward()
        if request.command == "POST":
            soon = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=4)
            return status, headers, re.sub(b"(?<=<Expiration>)[^<]*", soon.isoformat().encode(), content)
        time.sleep(2 if len(store.seen) == 2 else 0)
        return status, headers, content

    store.rule = rule
    assert run("cat", key, key) == "hello" * 2
    assert store.seen[1].headers["x-amz-security-token"] != store.seen[-1].headers["x-amz-security-token"]


def test_a_session_that_the_store_calls_expired_is_replaced(run, store, reader, bucket, key):
    store.rule = lambda _: refusal(400, "ExpiredToken") if len(store.seen) == 2 else None
    assert "key" in run("ls", f"s3://{bucket}")
    assert len(store.requests("POST")) == 2


@pytest.mark.first_answer
def test_a_web_identity_is_sent_unsigned_to_the_configured_sts(run, server, key, tmp_path):
    def rule(request):
        assert b"&WebIdentityToken=a.b.c" in request.body and "authorization" not in request.headers
        fields = "".join(f"<{name}>{value}</{name}>" for name, value in (OUTPUT | {"Expiration": "2999-01-01T00:00:00Z"}).items())
        name = "AssumeRoleWithWebIdentity"
        return 200, {}, f"<{name}Response><{name}Result><Credentials>{fields}</Credentials></{name}Result></{name}Response>".encode()

    with Gateway(server) as sts:
        sts.rule, services = rule, f"[services own]\nsts =\n  endpoint_url = {sts.endpoint}"
        (tmp_path / "token").write_text("a.b.c\n")
        (tmp_path / "config").write_text(f"[default]\nrole_arn = a\nweb_identity_token_file = token\nservices = own\n{services}")
        assert run("cat", key) == "hello"


@pytest.mark.parametrize("kind", ["profile", "token"])
def test_an_import_reads_with_temporary_credentials(run, server, make_server, reader, bucket, key, kind):
    variables = {"PROFILE": "default"}
    if kind == "token":
        session = Identity(server, ACCESS_KEY, SECRET_KEY).sts.get_session_token()["Credentials"]
        variables = {"ACCESS_KEY": session["AccessKeyId"], "SECRET_KEY": session["SecretAccessKey"], "SESSION_TOKEN": session["SessionToken"]}
    run.environment |= {f"STONECROP_SOURCE_{name}": value for name, value in variables.items()}
    target = make_server().start()
    run("import", f"{server.endpoint}/{bucket}", "--endpoint", target.endpoint, AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY)
    assert target.client().get_object(Bucket=bucket, Key="key")["Body"].read() == b"hello"


def printing(**changes):
    return f"credential_process = printf %s '{json.dumps(OUTPUT | changes)}'"


@pytest.mark.parametrize(("settings", "message"), [
    ("credential_process = false", "exit status: 1"),
    ("credential_process = ./missing", "No such file"),
    ("credential_process = yes", "exceeds 1 MiB"),
    ("credential_process = echo 'a", "unclosed quote"),
    (f"credential_process = echo {SECRET_KEY}", "not JSON"),
    (printing(Version=2), '"Version": 1'),
    (printing(AccessKeyId=""), "must have AccessKeyId"),
    (printing(SessionToken="a\nb"), "control character"),
    (printing(Expiration="tomorrow"), "Expiration must be"),
    (printing(Expiration="2001-01-01T00:00:00+02:00"), "already expired"),
    (f"{KEYS}role_arn = a", "exactly one of"),
    ("role_arn = a\nsource_profile = default", "loop"),
    ("role_arn = a\nsource_profile = missing", 'no profile "missing"'),
    ("role_arn = a\ncredential_source = Other", "only supported credential_source"),
    (f"{KEYS}role_arn = a\nsource_profile = default\nmfa_serial = b", "mfa_serial is not supported"),
])
def test_an_unusable_profile_sends_nothing_and_shows_no_secret(run, store, tmp_path, settings, message):
    (tmp_path / "config").write_text(f"[default]\n{settings}")
    process = run.start("ls")
    error = process.communicate(timeout=60)[1].decode()
    assert process.returncode != 0 and message in error and SECRET_KEY not in error and not store.seen
