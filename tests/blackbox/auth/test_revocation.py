"""Every entrance, crossed with every restriction and revocation, on two nodes (decision 0025). entrances.py has the columns."""

import contextlib
import json
import time
import types
from concurrent.futures import ThreadPoolExecutor

from support.commands import Commands
from support.entrances import COLUMNS, CONTENT, WEBSITE_DOMAIN, Client, Keys, admin_address, call, call_iam, entrances_in_source, fields
from support.identities import allow, deny, policy, trust
from support.stonecrop import ACCESS_KEY, SECRET_KEY
from support.stored_keys import rotate, start_nodes
from support.warehouse import Warehouse

EVERYTHING = policy(allow(["*", "admin:*"]))
NEARLY_NOTHING = policy(allow("s3:ListAllMyBuckets"))
WITH_KEY = {"bucket", "cluster", "role"}
# A listener checks its credentials every five seconds. The shortest lifetime of a key is one second.
SETTLING_SECONDS = 6.2
# These logins start from a certificate, a web token or an LDAP password. They have no user or key that a row could change.
WITHOUT_KEY = {
    "iam-api/certificate:assume_role",
    "iam-api/external:by_password",
    "iam-api/external:check_login",
    "iam-api/external:start",
    "iam-api/web_identity:assume_role",
    "iceberg-api/login:find_web_user",
}


class Row:
    """A key and a bucket. The key's user, its group and the bucket have the name of the row."""

    def __init__(self, world, name):
        self.world, self.name, self.is_root = world, name, name.startswith("root-")
        if self.is_root:
            self.keys = world.root
        else:
            self.user("CreateUser")
            self.group("CreateGroup")
            self.group("AddUserToGroup", UserName=name)
            self.group("PutGroupPolicy", PolicyName="own", PolicyDocument=EVERYTHING)
            self.keys = new_keys(self.user("CreateAccessKey"))
        self.bucket("PUT", "")
        self.bucket("PUT", "/docs/file", CONTENT)
        self.bucket("PUT", "/index.html", CONTENT)
        self.bucket(
            "PUT", "?website", b"<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"
        )
        self.bucket("DELETE", "?publicAccessBlock")
        self.bucket("PUT", "?policy", policy(allow("s3:GetObject", f"arn:aws:s3:::{name}/index.html", Principal="*")).encode())
        lake = Warehouse(world.first, name)
        lake.create_namespace("db")
        lake.create_table("db.t").write("file", CONTENT)
        self.bucket("POST", "?stonecrop-snapshots&name=first")

    def can_use(self, column):
        """A root user cannot assume roles."""
        return not (self.is_root and column.kind == "role")

    def user(self, action, **parameters):
        return self.world.iam(action, UserName=self.name, **parameters)

    def group(self, action, **parameters):
        self.world.iam(action, GroupName=self.name, **parameters)

    def key(self, action="UpdateAccessKey", **parameters):
        self.user(action, AccessKeyId=self.keys.access_key, **parameters)

    def bucket(self, method, rest, body=b""):
        call(self.world.first, self.world.root, method, f"/{self.name}{rest}", body).checked()


def new_keys(response):
    return Keys(*fields(response, "AccessKeyId", "SecretAccessKey"))


def delete_user(row):
    call(row.world.first, row.world.root, "DELETE", f"/minio/admin/v3/remove-user?accessKey={row.name}").checked()


def set_boundary(row):
    [arn] = fields(row.world.iam("CreatePolicy", PolicyName="boundary", PolicyDocument=NEARLY_NOTHING), "Arn")
    row.user("PutUserPermissionsBoundary", PermissionsBoundary=arn)


def deny_in_bucket_policy(row):
    arn, except_root = f"arn:aws:s3:::{row.name}", {"StringNotEquals": {"aws:PrincipalArn": row.world.root_arn}}
    public = allow("s3:GetObject", f"{arn}/index.html", Principal="*")
    row.bucket("PUT", "?policy", policy(public, deny("s3:*", [arn, f"{arn}/*"], Principal="*", Condition=except_root)).encode())


def withdraw_trust(row):
    [user] = fields(row.user("GetUser"), "Arn")
    principals = {"Allow": row.world.root_arn, "Deny": user}
    statements = [{"Effect": effect, "Action": "sts:AssumeRole", "Principal": {"AWS": arn}} for effect, arn in principals.items()]
    row.world.iam("UpdateAssumeRolePolicy", RoleName="first", PolicyDocument=policy(*statements))


def rotate_root_secret(row):
    file = row.world.commands.folder / "secret"
    rotate(row.world.first, row.world.root, file)
    row.world.root = Keys(ACCESS_KEY, file.read_text().strip())


# Each change, and the kinds of column that it closes. All other columns stay open.
ROWS = {
    "user-tagged": (lambda row: row.user("TagUser", **{"Tags.member.1.Key": "a", "Tags.member.1.Value": "b"}), set()),
    "user-disabled": (lambda row: row.user("UpdateUser", Status="Inactive"), WITH_KEY),
    "user-deleted": (delete_user, WITH_KEY),
    "group-disabled": (lambda row: row.group("UpdateGroup", Status="Inactive"), WITH_KEY),
    "policy-narrowed": (lambda row: row.group("PutGroupPolicy", PolicyName="own", PolicyDocument=NEARLY_NOTHING), WITH_KEY),
    "boundary-set": (set_boundary, WITH_KEY),
    "deny-of-user": (lambda row: row.user("PutUserPolicy", PolicyName="deny", PolicyDocument=policy(deny("*"))), WITH_KEY),
    "deny-of-bucket": (deny_in_bucket_policy, {"bucket", "role", "anonymous"}),
    "trust-withdrawn": (withdraw_trust, {"role"}),
    "key-disabled": (lambda row: row.key(Status="Inactive"), WITH_KEY),
    "key-deleted": (lambda row: row.key("DeleteAccessKey"), WITH_KEY),
    "key-restricted": (lambda row: row.key(PolicyDocument=NEARLY_NOTHING), WITH_KEY),
    "key-expired": (lambda row: row.key(DurationSeconds=1), WITH_KEY),
    "secret-replaced": (lambda row: row.key(SecretAccessKey="another-secret"), WITH_KEY),
    "root-secret-rotated": (rotate_root_secret, WITH_KEY),
}


def test_every_entrance_has_a_column():
    assert entrances_in_source() == WITHOUT_KEY.union(*(column.sources for column in COLUMNS.values()))


def test_every_change_reaches_every_entrance_on_both_nodes(make_server, tmp_path):
    nodes = start_nodes(make_server, 2, {"STONECROP_WEBSITE_DOMAIN": WEBSITE_DOMAIN})
    world = types.SimpleNamespace(
        first=nodes[0], root=Keys(ACCESS_KEY, SECRET_KEY), commands=Commands(tmp_path, nodes[0].endpoint), roles={}
    )
    world.iam = lambda action, **parameters: call_iam(world.first, world.root, action, **parameters).checked()
    [world.root_arn] = fields(world.iam("GetUser"), "Arn")
    for name in ("first", "second"):
        [world.roles[name]] = fields(world.iam("CreateRole", RoleName=name, AssumeRolePolicyDocument=trust({"AWS": world.root_arn})), "Arn")
        world.iam("PutRolePolicy", RoleName=name, PolicyName="own", PolicyDocument=EVERYTHING)
    rows = in_parallel(lambda name: Row(world, name), ROWS)

    with contextlib.ExitStack() as world.resources:
        cells = [(row, name, number) for name in COLUMNS for number in (1, 2) for row in ROWS if rows[row].can_use(COLUMNS[name])]
        probes = in_parallel(lambda cell: COLUMNS[cell[1]].open(Client(world, rows[cell[0]], nodes[cell[2] - 1])), cells)
        # This pass also fills the caches of both nodes.
        check(probes, closed=set())
        # A rotation ends the sessions of all rows, so it comes after their check.
        for changed in ([name for name in ROWS if name != "root-secret-rotated"], ["root-secret-rotated"]):
            for name in changed:
                ROWS[name][0](rows[name])
            time.sleep(SETTLING_SECONDS)
            own = {cell: probe for cell, probe in probes.items() if cell[0] in changed}
            check(own, closed={(row, name, node) for row, name, node in own if COLUMNS[name].kind in ROWS[row][1]})


def in_parallel(function, items):
    with ThreadPoolExecutor(4) as pool:
        return dict(zip(items, pool.map(function, items)))


def check(probes, closed):
    # S3 answers an invalid or expired token with 400.
    statuses = in_parallel(lambda cell: probes[cell](), probes)
    wrong = [f"{cell}: {status}" for cell, status in statuses.items() if status not in ((400, 401, 403) if cell in closed else (200, 204))]
    assert not wrong, "\n".join([f"{len(wrong)} of {len(probes)} cells are wrong", *wrong])


def test_a_key_that_expires_creates_no_key_that_outlives_it(make_server):
    server, root = make_server().start(), Keys(ACCESS_KEY, SECRET_KEY)
    permanent, brief = (new_keys(call_iam(server, root, "CreateAccessKey", **more)) for more in ({}, {"DurationSeconds": 3600}))
    session = Keys(*fields(call_iam(server, brief, "GetSessionToken"), "AccessKeyId", "SecretAccessKey", "SessionToken"))
    imported = {"name": "imported", "identity": {"key": {"user": "ann", "secret_key": "a-chosen-secret", "active": True}}}
    for response in [
        call_iam(server, brief, "CreateAccessKey"),
        call_iam(server, brief, "CreateAccessKey", DurationSeconds=7200),
        call_iam(server, brief, "UpdateAccessKey", AccessKeyId=brief.access_key, DurationSeconds=""),
        call_iam(server, brief, "UpdateAccessKey", AccessKeyId=permanent.access_key, SecretAccessKey="a-chosen-secret"),
        call(server, brief, "PUT", "/minio/admin/v3/add-user?accessKey=ann"),
        call(admin_address(server), session, "POST", "/admin/v2/accounts", b'{"name": "lab"}'),
        call(admin_address(server), brief, "POST", "/admin/v1/account/lab/create"),
        call(admin_address(server), brief, "POST", "/admin/v2/imports", json.dumps(imported).encode()),
    ]:
        assert response.status == 400 and b"outlives" in response.body, response.body
    call_iam(server, brief, "CreateAccessKey", DurationSeconds=60).checked()
    call_iam(server, brief, "UpdateAccessKey", AccessKeyId=permanent.access_key, Status="Inactive").checked()


def test_a_role_session_ends_when_its_caller_fails_a_condition_of_the_trust(make_server):
    server, root = make_server().start(), Keys(ACCESS_KEY, SECRET_KEY)
    tag = {"Tags.member.1.Key": "team", "Tags.member.1.Value": "web"}
    arn, user_id = fields(call_iam(server, root, "CreateUser", UserName="ann", **tag), "Arn", "UserId")
    ann = new_keys(call_iam(server, root, "CreateAccessKey", UserName="ann"))

    def trusting(key, value):
        return policy({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": arn}, "Condition": {"StringEquals": {key: value}}})

    [role] = fields(call_iam(server, root, "CreateRole", RoleName="web", AssumeRolePolicyDocument=trusting("aws:username", "ann")), "Arn")
    assumed = call_iam(server, ann, "AssumeRole", RoleArn=role, RoleSessionName="work")
    session = Keys(*fields(assumed, "AccessKeyId", "SecretAccessKey", "SessionToken"))
    for key, own in {"aws:PrincipalArn": arn, "aws:username": "ann", "aws:userid": user_id, "aws:PrincipalTag/team": "web"}.items():
        for value in (own, "another"):
            call_iam(server, root, "UpdateAssumeRolePolicy", RoleName="web", PolicyDocument=trusting(key, value)).checked()
            assert (call_iam(server, session, "GetCallerIdentity").status == 200) == (value == own), key


def test_a_root_key_that_expires_obtains_no_secret(make_server):
    server, root = make_server().start(), Keys(ACCESS_KEY, SECRET_KEY)
    for more, is_refused in [({}, False), ({"DurationSeconds": 3600}, True)]:
        keys = new_keys(call_iam(server, root, "CreateAccessKey", **more))
        assert call(admin_address(server), keys, "GET", "/admin/v2/certificates").status == 200
        for response in [
            call(server, keys, "POST", "/?stonecrop-cluster="),
            call(server, keys, "GET", "/?stonecrop-sites="),
            call(admin_address(server), keys, "POST", "/admin/v2/join-tokens"),
        ]:
            assert (response.status == 403) == is_refused, response.body


def test_the_other_keys_of_root_are_listed_and_deleted(make_server, tmp_path):
    server, root, file = make_server().start(), Keys(ACCESS_KEY, SECRET_KEY), tmp_path / "secret"
    run = Commands(tmp_path, admin_address(server).endpoint)
    first, second = (new_keys(call_iam(server, root, "CreateAccessKey")) for _ in range(2))
    assert first.access_key in run("admin", "key", "list", "root")
    scrape = COLUMNS["metrics_token"].open(types.SimpleNamespace(world=types.SimpleNamespace(first=server), node=server, keys=first))
    assert scrape() == 200
    run("admin", "key", "delete", "root", first.access_key)
    assert scrape() in (401, 403)
    run("admin", "user", "create", "root")
    assert "no keys" in run("admin", "key", "list", "root")

    assert second.access_key in rotate(server, root, file) and call(server, second, "GET", "/").status == 200
    assert "another key of the root user" in rotate(server, second, file, code=1)
    result = json.loads(rotate(server, (ACCESS_KEY, file.read_text().strip()), file, "--delete-other-keys", "--json"))
    assert ([key["access_key"] for key in result["deleted_keys"]], result["other_keys"]) == ([second.access_key], [])
    assert call(server, second, "GET", "/").status == 403
