"""Logins by OpenID Connect, against `oidc-provider`, and by LDAP, against `slapd`; `stonecrop login`."""

import base64
import contextlib
import hashlib
import json
import os
import re
import shutil
import subprocess
import urllib.parse

import pytest
from botocore.exceptions import ClientError
from playwright.sync_api import expect

from support.browser import JAVASCRIPT, client
from support.minio_exports import policy, statement
from support.minio_policies.store import Store
from support.stonecrop import binary, free_port, is_free, wait_until
from support.web_identity import HTTP, sts

LAB = json.dumps({"Statement": {"Effect": "Allow", "Action": "s3:ListAllMyBuckets", "Resource": "*"}})
SLAPD = """include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
TLSCertificateFile {folder}/public.crt
TLSCertificateKeyFile {folder}/private.key
database mdb
suffix o=test
directory {folder}
access to * by users read by anonymous auth
"""
PEOPLE = {"ann": "ann", "loner": "loner", "service": "service", "Doe, J (*)": r"Doe\, J (*)"}
BY_TEMPLATE = ["--ldap-user-dn", "cn=%s,o=test"]
BY_SEARCH = "--ldap-user-base o=test --ldap-user-filter (sn=%s) --ldap-bind-dn cn=service,o=test --ldap-bind-password sesame".split()


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(list(map(str, command)), **options) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture
def with_provider(make_server, chromium):
    port = free_port()
    server = make_server(flags=["--oidc-issuer", f"http://localhost:{port}", "--oidc-client-id", "stonecrop"])
    server.environment["STONECROP_OIDC_CLIENT_SECRET"] = "a secret: +%"
    server.issuer, server.callback = f"http://localhost:{port}", f"http://127.0.0.1:{server.admin_port}/console/oidc/callback"
    with running(["node", JAVASCRIPT / "provider.js", port, server.callback]):
        client(server.start(), "iam").create_policy(PolicyName="lab", PolicyDocument=LAB)
        wait_until(lambda: not is_free(port), what="the provider")
        yield server


def answer_provider(tab, name):
    tab.page.locator("[name=login]").fill(name)
    tab.page.locator("[name=password]").fill("any")
    tab.press("Sign-in")
    tab.press("Continue")
    tab.page.wait_for_url(f"{tab.url}/**")


def sign_on(tab, name, address=None):
    tab.page.goto(address or tab.url)
    tab.follow("Log in with single sign-on")
    answer_provider(tab, name)
    return tab


def test_a_claim_names_the_policies(with_provider, open_tab):
    ann = sign_on(open_tab(with_provider), "ann")
    expect(ann.page.locator("#menu")).to_contain_text(r"<b>ann\u{202e}")
    ann.dialog("New bucket", "Create", {"Bucket name": "by-ann"})
    assert [ann.go(page).status for page in ["users", "keys", "nodes"]] == [200, 200, 403]
    bob = sign_on(open_tab(with_provider), "bob")
    bob.sees("by-ann")
    assert [bob.go(page, bucket="by-ann").status for page in ["objects", "users"]] == [403, 403]
    eve = sign_on(open_tab(with_provider), "eve")
    eve.sees("The token's policy claim does not name an existing policy.")
    eve.go("oidc/callback", state="another", code="any")
    eve.sees("This login was not started in this browser.")
    eve.go("")
    eve.audit("login-oidc")


@pytest.mark.nightly
def test_a_token_counts_only_unchanged_and_for_its_client(with_provider, open_tab):
    server, tab, verifier = with_provider, open_tab(with_provider), "v" * 43
    asked = {"client_id": "public", "redirect_uri": server.callback}
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=")
    flow = {"response_type": "code", "scope": "openid profile", "code_challenge": challenge, "code_challenge_method": "S256"}
    tab.page.goto(f"{server.issuer}/auth?{urllib.parse.urlencode(asked | flow)}")
    answer_provider(tab, "bob")
    fields = asked | {"grant_type": "authorization_code", "code": re.search("code=([^&]+)", tab.page.url)[1], "code_verifier": verifier}
    token = HTTP.request("POST", f"{server.issuer}/token", fields=fields, encode_multipart=False).json()["id_token"]
    assert sts(server, "AssumeRoleWithWebIdentity", WebIdentityToken=token) == ["InvalidIdentityToken"]
    server.flags[-1], server.environment["STONECROP_OIDC_CLIENT_SECRET"] = "public", None
    keys = sts(server.restart(), "AssumeRoleWithWebIdentity", WebIdentityToken=token)
    assert client(server, "sts", *keys).get_caller_identity()["Arn"].endswith(":federated-user/oidc:bob")
    assert sts(server, "AssumeRoleWithWebIdentity", WebIdentityToken=token[:-20] + "A" * 20) == ["InvalidIdentityToken"]
    sign_on(open_tab(server), "ann").sees("Overview")


def test_stonecrop_login(with_provider, open_tab, tmp_path):
    with_provider.client().create_bucket(Bucket="seen")
    options = {"env": {"HOME": str(tmp_path)}, "text": True, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    for flags, listing in [([], '"$0" ls sso'), (["--export"], 'eval "$1"; "$0" ls s3://')]:
        tab = open_tab(with_provider)
        with running([binary(), "login", tab.url, *flags], **options) as login:
            said = "".join(login.stderr.readline() for _ in range(5))
            address = re.search(r"http\S+", said)[0]
            if flags:
                tab.page.goto(address)
                tab.page.get_by_text("Use an access key").click()
                tab.submit("Log in", {"Access key": "root", "Secret key": "rootsecret"})
            else:
                sign_on(tab, "bob", address).audit("terminal")
            assert "does not match the code" in tab.attempt("Allow", {"Code": "wrong"})
            tab.submit("Allow", {"Code": said.split()[-1]})
            printed, _ = login.communicate()
        assert login.returncode == 0 and "rootsecret" not in printed
        assert "seen" in subprocess.run(["sh", "-c", listing, binary(), printed], **options).stdout


@pytest.fixture(scope="module")
def slapd(tmp_path_factory):
    """The ports for ldap and ldaps, and the certificate. The server takes an empty password for an anonymous bind."""
    program = shutil.which("slapd", path=f"{os.environ['PATH']}:/usr/sbin") or pytest.skip("needs slapd")
    folder, ports = tmp_path_factory.mktemp("slapd"), [free_port(), free_port()]
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ldap -out public.crt -keyout private.key"
    extensions = " -addext subjectAltName=IP:127.0.0.1,IP:0.0.0.0 -addext basicConstraints=critical,CA:FALSE"
    subprocess.run((request + extensions).split(), cwd=folder, check=True, capture_output=True)
    (folder / "conf").write_text(SLAPD.format(folder=folder))
    entries = ["dn: o=test\nobjectClass: organization"]
    entries += [f"dn: cn={dn},o=test\nobjectClass: person\nsn: {name}\nuserPassword: sesame" for name, dn in PEOPLE.items()]
    entries += ["dn: cn=lab,o=test\nobjectClass: groupOfNames\ndescription: ann\nmember: cn=ann,o=test\nmember: cn=Doe\\, J (*),o=test"]
    entries += ["dn: cn=Interns\\, 2nd year,o=test\nobjectClass: groupOfNames\nmember: cn=ann,o=test\n"]
    subprocess.run([program, "-T", "add", "-f", folder / "conf"], input="\n\n".join(entries).encode(), check=True)
    with running([program, "-d", "0", "-f", folder / "conf", "-h", "ldap://127.0.0.1:{} ldaps://127.0.0.1:{}".format(*ports)]):
        wait_until(lambda: not any(map(is_free, ports)), what="slapd")
        yield *ports, str(folder / "public.crt")


def with_directory(make_server, url, lookup, assigned="lab:CN=lab, o=test", **environment):
    flags = ["--ldap-url", url, "--ldap-group-base", "o=test", "--ldap-group-policy", assigned, *lookup]
    server = make_server(flags=flags, environment=environment).start()
    server.policy = client(server, "iam").create_policy(PolicyName="lab", PolicyDocument=LAB)["Policy"]["Arn"]
    return server


def by_password(server, name, password="sesame", **more):
    return sts(server, "AssumeRoleWithLDAPIdentity", LDAPUsername=name, LDAPPassword=password, **more)


@pytest.mark.parametrize("lookup", [BY_TEMPLATE, BY_SEARCH], ids=["template", "search"])
def test_ldap_groups_have_the_assigned_policies(make_server, slapd, lookup):
    server = with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", lookup)
    assert client(server, "sts", *by_password(server, "ANN")).get_caller_identity()["Arn"].endswith("/ldap:cn=ann,o=test")
    for name, password in [("ann", "wrong"), ("ann", ""), *((name, "sesame") for name in ["loner", "a*", "ann)(sn=*", r"\61nn"])]:
        assert by_password(server, name, password) == ["AccessDenied"], name
    assert by_password(server, "ann", headers={"Host": "store.example.com"}) == ["AccessDenied"]
    limited = client(server, "s3", *by_password(server, "ann", Policy=LAB.replace("ListAllMyBuckets", "GetObject")))
    pytest.raises(ClientError, limited.list_buckets).match("AccessDenied")
    s3, iam = client(server, "s3", *by_password(server, "Doe, J (*)")), client(server, "iam")
    assert s3.list_buckets()["Buckets"] == []
    pytest.raises(ClientError, s3.create_bucket, Bucket="mine").match("AccessDenied")
    iam.delete_policy(PolicyArn=server.policy)
    iam.create_policy(PolicyName="lab", PolicyDocument=LAB)
    pytest.raises(ClientError, s3.list_buckets).match("InvalidToken")
    assert "sesame" not in server.log()


@pytest.mark.parametrize("lookup", [BY_TEMPLATE, BY_SEARCH], ids=["template", "search"])
def test_ldap_groups_do_not_depend_on_how_the_name_is_typed(make_server, slapd, lookup):
    exact = ["--ldap-group-filter", "(&(cn=lab)(description:caseExactMatch:=%s))"]
    server = with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", [*lookup, *exact])
    assert [len(by_password(server, name)) for name in ("ann", "Ann", "loner")] == [3, 3, 1]


@pytest.mark.parametrize("has_policy", [False, True])
def test_the_name_of_an_ldap_group_grants_nothing_and_loses_no_denial(make_server, slapd, has_policy):
    assigned = r"AmazonS3FullAccess:cn=Interns\2C 2nd year,o=test" if has_policy else "lab:cn=lab,ou=other,o=test"
    server = with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", BY_SEARCH, assigned=assigned)
    iam, deny = client(server, "iam"), {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}

    def login(*statements):
        iam.create_policy_version(PolicyArn=server.policy, PolicyDocument=json.dumps({"Statement": statements}), SetAsDefault=True)
        return by_password(server, "ann")

    if has_policy:
        assert login(deny, json.loads(LAB)["Statement"]) == ["ValidationError"]
        running_session = client(server, "s3", *login(deny))
        pytest.raises(ClientError, running_session.list_buckets).match("explicit deny")
        assert len(login(deny | {"Effect": "Allow"})) == 3
        pytest.raises(ClientError, running_session.list_buckets).match("InvalidToken")
    else:
        assert by_password(server, "ann") == login(deny) == ["AccessDenied"]


@pytest.mark.parametrize("assigned", [r"closed:cn=Interns\, 2nd year,o=test", r"closed : cn = interns\2c 2nd year , o=test"])
def test_an_assigned_denial_is_never_skipped(make_server, slapd, assigned):
    server = with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", BY_SEARCH, assigned=f"lab:cn=lab,o=test;{assigned}")
    assert by_password(server, "ann") == ["ValidationError"]
    client(server, "iam").create_policy(PolicyName="closed", PolicyDocument=LAB.replace("Allow", "Deny"))
    pytest.raises(ClientError, client(server, "s3", *by_password(server, "ann")).list_buckets).match("explicit deny")


def test_a_minio_policy_sees_the_ldap_user(make_server, slapd):
    server = with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", BY_SEARCH)
    member = {"StringEquals": {"ldap:user": "cn=ann,o=test", "ldap:groups": "cn=lab,o=test"}}
    assert Store(server.host).accepts_policy("lab", policy(statement("Allow", "s3:*", "of-${ldap:username}/*", Condition=member)))
    s3 = client(server, "s3", *by_password(server, "ANN"))
    s3.create_bucket(Bucket="of-ann")
    pytest.raises(ClientError, s3.create_bucket, Bucket="of-bob").match("AccessDenied")


# Linux leads 0.0.0.0 to loopback, while the server takes it for another machine and uses StartTLS.
@pytest.mark.parametrize("url", ["ldap://0.0.0.0:{0}", "ldaps://127.0.0.1:{1}"])
def test_ldap_is_asked_only_with_a_password_and_a_trusted_certificate(make_server, slapd, url):
    server = with_directory(make_server, url.format(*slapd), BY_TEMPLATE)
    assert (by_password(server, "ann"), by_password(server, "ann", "")) == (["IDPCommunicationError"], ["AccessDenied"])
    server.environment["SSL_CERT_FILE"] = slapd[2]
    assert len(by_password(server.restart(), "ann")) == 3


def test_ldap_in_the_console(make_server, slapd, open_tab):
    tab = open_tab(with_directory(make_server, f"ldap://127.0.0.1:{slapd[0]}", BY_SEARCH))
    tab.go("keys")
    assert "is wrong" in tab.attempt("Log in with LDAP", {"User name": "ann", "Password": "wrong"})
    tab.audit("login-ldap")
    tab.submit("Log in with LDAP", {"Password": "sesame"})
    tab.sees("federated-user/ldap:cn=ann,o=test")


@pytest.mark.parametrize(("flags", "said"), [
    ("--oidc-client-id a", "needs --oidc-issuer"),
    ("--ldap-group-policy cn=lab,o=a", "takes POLICY:DN"),
    ("--oidc-issuer http://login.invalid --oidc-client-id a", "takes an https:// URL"),
    ("--ldap-url ldap://localhost --ldap-group-base o=a", "either --ldap-user-dn"),
    ("--ldap-url ldap://localhost --ldap-group-base o=a --ldap-user-base o=a --ldap-user-filter (uid=a)", "with %s"),
])
def test_settings_that_cannot_work_stop_the_start(make_server, flags, said):
    server = make_server(flags=flags.split()).spawn()
    assert server.process.wait(120) == 2 and said in server.log()
