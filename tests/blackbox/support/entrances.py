"""The columns of test_revocation.py: every way in which credentials reach the server.

A column takes a `Client`, obtains what its entrance needs, and returns a probe. The probe uses the entrance and returns an HTTP status.
Tokens and sessions always come from the first node, so the second node sees credentials that it has not issued.
"""

import functools
import re
import types
import typing
import uuid
from urllib.parse import urlencode

import urllib3
from botocore.auth import S3SigV4PostAuth, SigV4Auth

from support.console_pages import Visitor
from support.mcp_agent import META, Agent, request
from support.signed import presign, send, sign
from support.snowball import archive
from support.stonecrop import REGION, ROOT
from support.warehouse import Refused, Response, Warehouse, table_path

HTTP = urllib3.PoolManager(retries=False, timeout=60, maxsize=4)
WEBSITE_DOMAIN = "web.localhost"
CONTENT = b"confidential\n"
TABLE = table_path("db.t")
COLUMNS = {}

# A call that looks up credentials, or that runs an S3 operation for a caller.
ENTERS = re.compile(
    r"(?:directory(?:\(\))?|backend|frontend|keys|self)\s*\.(?:authenticate(?:_in)?\(|perform\(|look_up\(|find\([^;{]*?(?:token|None))"
    r"|find_bearer\(|find_table_credential\(|\.begin_session\(|Request::new\(Operation"
)


def entrances_in_source():
    """Returns `crate/file:function` for each function of the server that admits a caller or issues a session."""
    found = set()
    for source in [*ROOT.glob("crates/api/*/src"), ROOT / "crates/server/src"]:
        for path in source.rglob("*.rs"):
            _, *parts = re.split(r"\bfn (\w+)", path.read_text())
            file = f"{source.parent.name}/{path.relative_to(source).with_suffix('')}"
            # A function named `find` only wraps the lookup, and its callers are found.
            found |= {f"{file}:{name}" for name, code in zip(parts[::2], parts[1::2]) if name != "find" and ENTERS.search(code)}
    return found


class Keys(typing.NamedTuple):
    access_key: str
    secret_key: str
    token: str | None = None


def fields(response, *names):
    return [re.search(f"<{name}>(.*?)</{name}>", response.checked().body.decode())[1] for name in names]


def call_iam(node, keys, action, **parameters):
    """Calls IAM or STS. Unlike boto3, it can send the extension parameters."""
    service, version = ("sts", "2011-06-15") if action in ("AssumeRole", "GetSessionToken") else ("iam", "2010-05-08")
    form = urlencode({"Action": action, "Version": version} | parameters)
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    signed = sign("POST", f"{node.endpoint}/", form, headers, keys, service, signer=SigV4Auth)
    response = HTTP.request("POST", signed.url, body=form, headers=dict(signed.headers))
    return Response(response.status, response.headers, response.data)


def call(node, keys, method, path, body=b"", headers=None):
    with send(node, method, path, body, headers, who=keys) as response:
        return Response(response.status, response.headers, response.read())


def admin_address(node):
    return types.SimpleNamespace(endpoint=f"http://127.0.0.1:{node.admin_port}")


def unique():
    return uuid.uuid4().hex[:12]


class Client:
    """The holder of a row's key, at one node."""

    def __init__(self, world, row, node):
        self.world, self.node, self.keys, self.bucket = world, node, row.keys, row.name

    def s3(self, method, rest, body=b"", headers=None, keys=None):
        return call(self.node, keys or self.keys, method, f"/{self.bucket}{rest}", body, headers)

    def new_object(self):
        """Stores an object as the root user, and returns its key."""
        key = unique()
        self.s3("PUT", f"/{key}", CONTENT, keys=self.world.root).checked()
        return key

    def session(self, action, keys=None, **parameters):
        response = call_iam(self.world.first, keys or self.keys, action, **parameters)
        return Keys(*fields(response, "AccessKeyId", "SecretAccessKey", "SessionToken"))

    def assume(self, role, keys=None):
        return self.session("AssumeRole", keys, RoleArn=self.world.roles[role], RoleSessionName="test")

    def reader(self, keys):
        return lambda: self.s3("GET", "/docs/file", keys=keys).status

    def load_table(self, who):
        return Warehouse(self.node, self.bucket, who).request("GET", TABLE).status

    def oauth(self, **form):
        return Warehouse(self.world.first, "", None).request("POST", "/oauth/tokens", urlencode(form).encode())

    def log_in_to_catalog(self):
        return self.oauth(grant_type="client_credentials", client_id=self.keys.access_key, client_secret=self.keys.secret_key)

    def log_in_to_console(self):
        visitor = Visitor(self.node)
        visitor.ask("GET", "login")
        assert visitor.ask("POST", "login", name=self.keys.access_key, secret=self.keys.secret_key).status == 303
        return visitor


def column(*sources, kind="bucket"):
    """Registers a column, with the functions of `entrances_in_source` that it passes through.

    The kind is `bucket` if the row's bucket is accessed, `cluster` if not, `role` for a role session, and `anonymous` without a key.
    """

    def register(function):
        COLUMNS[function.__name__] = types.SimpleNamespace(open=function, sources=set(sources), kind=kind)
        return function

    return register


@column("s3/dispatch/mod:serve_operation", *(f"s3/authenticate/keys:{name}" for name in ("authenticate", "authenticate_in", "look_up")))
def get(client):
    return client.reader(client.keys)


@column()
def presigned_url(client):
    url = presign("GET", f"{client.node.endpoint}/{client.bucket}/docs/file", client.keys)
    return lambda: HTTP.request("GET", url).status


@column("s3/dispatch/mod:post_form")
def form(client):
    policy = {"expiration": "2100-01-01T00:00:00Z", "conditions": [{"bucket": client.bucket}, {"key": "form"}]}
    url = f"{client.node.endpoint}/{client.bucket}"
    signed = sign("POST", url, keys=client.keys, signer=S3SigV4PostAuth, context={"s3-presign-post-policy": policy})
    parts = signed.context["s3-presign-post-fields"] | {"key": "form", "file": ("file", CONTENT)}
    return lambda: HTTP.request("POST", signed.url, fields=parts).status


@column()
def copy(client):
    return lambda: client.s3("PUT", "/copy", headers={"x-amz-copy-source": f"{client.bucket}/docs/file"}).status


@column()
def rename(client):
    return lambda: client.s3("PUT", "/renamed?renameObject", headers={"x-amz-rename-source": f"{client.bucket}/{client.new_object()}"}).status


@column()
def upload_part(client):
    [upload] = fields(client.s3("POST", "/parts?uploads"), "UploadId")
    return lambda: client.s3("PUT", f"/parts?partNumber=1&uploadId={upload}", CONTENT).status


@column()
def complete_upload(client):
    def prepare():
        [upload] = fields(client.s3("POST", "/whole?uploads"), "UploadId")
        etag = client.s3("PUT", f"/whole?partNumber=1&uploadId={upload}", CONTENT).checked().headers["ETag"]
        parts = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
        return f"/whole?uploadId={upload}", parts.encode()

    uploads = [prepare(), prepare()]
    return lambda: client.s3("POST", *uploads.pop(0)).status


@column()
def select(client):
    query = (
        b"<SelectObjectContentRequest><Expression>SELECT * FROM S3Object</Expression><ExpressionType>SQL</ExpressionType>"
        b"<InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>"
    )
    return lambda: client.s3("POST", "/docs/file?select&select-type=2", query).status


@column("s3/operate/minio/snowball:authorized")
def snowball(client):
    return lambda: client.s3("PUT", "/batch.tar", archive({"entry": CONTENT}), {"x-amz-meta-snowball-auto-extract": "true"}).status


@column()
def listing_with_metadata(client):
    return lambda: client.s3("GET", "?list-type=2&metadata=true&prefix=docs").status


@column()
def snapshot(client):
    return lambda: client.s3("GET", "--at-first/docs/file").status


@column()
def diff(client):
    return lambda: client.s3("GET", f"?stonecrop-diff&from={client.bucket}--at-first&max-keys=1").status


@column()
def feed(client):
    return lambda: client.s3("GET", "?stonecrop-changes&max-keys=1").status


@column()
def fork(client):
    return lambda: client.s3("POST", f"?stonecrop-fork&to=fork-{unique()}").status


@column()
def digest(client):
    def probe():
        process = client.world.commands.start("digest", f"s3://{client.bucket}", **variables(client))
        return status_of_message(process.communicate(timeout=60)[1].decode(), process.returncode)

    return probe


def variables(client):
    return {"AWS_ENDPOINT_URL": client.node.endpoint, "AWS_ACCESS_KEY_ID": client.keys.access_key, "AWS_SECRET_ACCESS_KEY": client.keys.secret_key}


def status_of_message(message, has_failed):
    """Returns the status that a program has received, or its message if that is no refusal."""
    if not has_failed:
        return 200
    return 403 if re.search("AccessDenied|InvalidAccessKeyId|SignatureDoesNotMatch", message) else message


@column()
def mcp(client):
    agent = client.world.resources.enter_context(Agent(client.world.commands, **variables(client)))

    def probe():
        arguments = {"bucket": client.bucket, "key": "docs/file"}
        result = agent.ask(request(1, "tools/call", name="read_object", arguments=arguments, _meta=META))["result"]
        return status_of_message(result["content"][0]["text"], result["isError"])

    return probe


@column("s3/dispatch/website/mod:fetch", kind="anonymous")
def website(client):
    return lambda: HTTP.request("GET", client.node.endpoint, headers={"Host": f"{client.bucket}.{WEBSITE_DOMAIN}"}).status


@column("s3/operate/minio/listen:authorize_again")
def listener(client):
    prefix = unique()
    path = f"/{client.bucket}?events=s3%3AObjectCreated%3A%2A&ping=60&prefix={prefix}"
    stream = client.world.resources.enter_context(send(client.node, "GET", path, who=client.keys))

    def probe():
        key = prefix + unique()
        client.s3("PUT", f"/{key}", keys=client.world.root).checked()
        return 200 if any(key.encode() in line for line in stream) else 403

    return probe


@column("s3/dispatch/iam_call:claim_call", kind="cluster")
def iam(client):
    return lambda: call_iam(client.node, client.keys, "GetRole", RoleName="first").status


@column("s3/dispatch/routes:check_signature", kind="cluster")
def admin_api(client):
    return lambda: call(admin_address(client.node), client.keys, "GET", "/admin/v2/accounts").status


@column(kind="cluster")
def admin_api_v1(client):
    return lambda: call(admin_address(client.node), client.keys, "GET", "/admin/v1/accounts").status


@column(kind="cluster")
def trace(client):
    """A live trace is a series of signed requests."""
    return lambda: call(admin_address(client.node), client.keys, "GET", "/admin/v2/trace").status


@column("s3/dispatch/minio_call:perform", kind="cluster")
def minio_admin(client):
    return lambda: call(client.node, client.keys, "GET", "/minio/admin/v3/groups").status


@column("admin/metrics/reader:bearer", kind="cluster")
def metrics_token(client):
    token = call(admin_address(client.world.first), client.keys, "POST", "/admin/v2/metrics-tokens").checked().json["token"]
    url = f"{admin_address(client.node).endpoint}/metrics/buckets"
    return lambda: HTTP.request("GET", url, headers={"Authorization": f"Bearer {token}"}).status


def status_of_page(response):
    return 401 if "/console/login" in response.headers.get("Location", "") else response.status


def console_page(client, page):
    visitor = client.log_in_to_console()
    return lambda: status_of_page(visitor.ask("GET", f"{page}&bucket={client.bucket}"))


@column()
def console_download(client):
    return console_page(client, "download?key=docs/file")


@column()
def console_zip(client):
    return console_page(client, "zip?prefix=docs/")


@column("s3/authorize/possible/mod:authenticate")
def console_search(client):
    return console_page(client, "search?prefix=docs/&name=file")


@column()
def console_move(client):
    visitor = client.log_in_to_console()
    visitor.ask("GET", "terminal")

    def probe():
        key, target = client.new_object(), {"target-bucket": client.bucket, "target-folder": "moved"}
        visitor.ask("POST", f"object?bucket={client.bucket}&key={key}", do="move", **target)
        status = client.s3("HEAD", f"/moved/{key}", keys=client.world.root).status
        return 403 if status == 404 else status

    return probe


@column("s3/dispatch/entrance:verify", "iceberg-api/routes:perform")
def catalog_signature(client):
    return lambda: client.load_table(client.keys)


@column("iceberg-api/login:find_bearer")
def catalog_bearer_token(client):
    return functools.partial(client.load_table, client.log_in_to_catalog().json["access_token"])


def load_with_new_token(client, response):
    return client.load_table(response.json["access_token"]) if response.status == 200 else response.status


@column("iceberg-api/oauth:authenticate_client")
def catalog_login(client):
    return lambda: load_with_new_token(client, client.log_in_to_catalog())


@column("iceberg-api/oauth:renew")
def catalog_token_exchange(client):
    exchange = {
        "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
        "subject_token_type": "urn:ietf:params:oauth:token-type:access_token",
        "subject_token": client.log_in_to_catalog().json["access_token"],
    }
    return lambda: load_with_new_token(client, client.oauth(**exchange))


def table_reader(client, keys):
    table = Warehouse(client.world.first, client.bucket, keys, vended=True).load("db.t")
    return lambda: client.s3("GET", f"/{table.folder}file", keys=table.credentials).status


@column("s3/dispatch/table_files:perform_on_files")
def table_credentials(client):
    return table_reader(client, client.keys)


@column()
def remote_signing(client):
    """The request is signed before the change, and sent again after it."""
    lake = Warehouse(client.node, client.bucket, client.keys)
    uri = f"{client.node.endpoint}/{client.bucket}/{lake.load('db.t').folder}file"
    signed = lake.call("POST", f"{TABLE}/sign", {"region": REGION, "method": "GET", "uri": uri, "headers": {}})
    return lambda: HTTP.request("GET", uri, headers={name: value for name, [value] in signed["headers"].items()}).status


@column("iam-api/session:get_session_token")
def session_token(client):
    return client.reader(client.session("GetSessionToken"))


@column("iam-api/session:assume_own_identity")
def session_without_role(client):
    return client.reader(client.session("AssumeRole"))


@column("iam-api/session:assume_role", kind="role")
def role_session(client):
    return client.reader(client.assume("first"))


@column(kind="role")
def role_session_of_session(client):
    return client.reader(client.assume("first", client.session("GetSessionToken")))


@column(kind="role")
def chained_role_session(client):
    return client.reader(client.assume("second", client.assume("first")))


@column(kind="role")
def renewed_role_session(client):
    session = client.assume("first")

    def probe():
        try:
            return client.reader(client.assume("first", session))()
        except Refused as refusal:
            return refusal.status

    return probe


@column(kind="role")
def table_credentials_of_role_session(client):
    return table_reader(client, client.assume("first"))
