"""The admin API over HTTP: what its document promises, what a signature must cover, and the routes of release 0.1."""

import os

import pytest

from support.admin_api import ask
from support.forgery import HTTP, SIGNERS, request
from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, admin, wait_until

QUESTIONS = {
    "cluster": "info", "table": "table", "upgrade": "upgrade", "heal": "heal", "rebalance": "rebalance", "scrub": "scrub",
    "accounts": "accounts", "nodes/1/safe-to-stop": "node/1/safe-to-stop", "buckets/kept/quota": "bucket/kept/quota",
}  # fmt: skip


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """A server of its own: accounts and disks are made in it."""
    server = Server(tmp_path_factory.mktemp("admin-api"), disks=2).start()
    server.client().create_bucket(Bucket="former")
    source = {"from": f"{server.endpoint}/former", "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    assert ask(server, "PUT", "/admin/v2/buckets/kept/shadow", source)[0] == 200
    assert ask(server, "DELETE", "/admin/v2/buckets/kept/shadow")[0] == 200
    yield server
    server.stop()


def document(server):
    answer = HTTP.request("GET", f"http://127.0.0.1:{server.admin_port}/admin/v2/openapi.json")
    assert answer.status == 200 and answer.headers["Content-Type"] == "application/json"
    return answer.json()


def fill(path):
    path = path.replace("{node}", "1").replace("{target}", "2").replace("{class}", "STANDARD").replace("{scope}", "key")
    return path.replace("{disk}", "none").replace("{bucket}", "kept").replace("{name}", "nobody")


def test_each_path_has_the_methods_that_the_document_says(own):
    described = document(own)
    operations = [operation["operationId"] for item in described["paths"].values() for operation in item.values()]
    assert 20 < len(operations) == len(set(operations))
    for path, item in described["paths"].items():
        documented = {method.upper() for method in item}
        url, headers, _ = request(own, "OPTIONS", fill(path), b"", "signed", "header", port=own.admin_port)
        answer = HTTP.request("OPTIONS", url, headers=headers)
        assert answer.status == 405 and answer.json()["code"] == "MethodNotAllowed", path
        assert set(answer.headers["Allow"].split(",")) - {"HEAD"} == documented, path
        for operation in item.values():
            assert operation["summary"] and {"200", "default"} <= set(operation["responses"]), path
            assert all(response["description"] for response in operation["responses"].values()), path


def test_a_class_changes_only_by_a_valid_and_confirmed_request(make_server):
    server = make_server(disks=2).start()
    for path, sent, expected in [
        ("STANDARD?dryrun=true", {"compress": True}, (400, "InvalidRequest")),
        ("COLD", {}, (400, "InvalidRequest")),
        ("STANDARD", {"erasure": "four"}, (400, "InvalidRequest")),
        ("STANDARD", {"erasure": "4+2"}, (409, "Conflict")),
        ("STANDARD", {"erasure": "1+0"}, (409, "ConfirmationNeeded")),
        ("STANDARD?dry_run=true&lower_tolerance=true", {"erasure": "1+0"}, (200, None)),
    ]:
        status, answer = ask(server, "PUT", f"/admin/v2/classes/{path}", sent)
        assert (status, answer.get("code")) == expected, answer
    assert [one["pool"]["id"] for one in ask(server, "GET", "/admin/v2/classes")[1]["classes"]] == [0]
    assert ask(server, "PUT", "/admin/v2/classes/STANDARD?lower_tolerance=true", {"erasure": "1+0"})[0] == 200
    assert ask(server, "GET", "/admin/v2/cluster")[1]["profile"] == "1+0"


def resolve(described, schema):
    """A schema without references."""
    while "$ref" in schema:
        schema = described["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
    return schema


def members(described, schema):
    """Names of the members of an object, and of those it must have."""
    schema = resolve(described, schema)
    parts = [members(described, part) for part in schema.get("allOf", [])]
    names, required = set(schema.get("properties", {})), set(schema.get("required", []))
    return names.union(*[part[0] for part in parts]), required.union(*[part[1] for part in parts])


def test_answers_have_the_members_that_the_document_says(own):
    described = document(own)
    for path, item in described["paths"].items():
        if "content" in item.get("get", {}).get("responses", {}).get("200", {}):
            status, answer = ask(own, "GET", fill(path))
            if path.startswith("/admin/v2/minio-volume"):
                assert (status, answer["code"]) == (409, "Conflict"), "this server has no MinIO volume"
                continue
            assert status == 200, (path, answer)
            names, required = members(described, item["get"]["responses"]["200"]["content"]["application/json"]["schema"])
            assert required <= set(answer) <= names, path


def without_free_space(value):
    """Blanks the figures that change whenever another process writes to the file system."""
    if isinstance(value, dict):
        return {key: None if key in ("capacity", "free", "free_bytes") else without_free_space(item) for key, item in value.items()}
    return [without_free_space(item) for item in value] if isinstance(value, (list, tuple)) else value


def test_routes_of_release_0_1_answer_the_same(own):
    def equal_answer(path, old):
        """The response of both routes, or False if they differ, as they can during the first census and scrub."""
        answers = without_free_space([ask(own, "GET", route) for route in (f"/admin/v2/{path}", f"/admin/v1/{old}")])
        return answers[0] == answers[1] and answers[0]

    for path, old in QUESTIONS.items():
        status, _ = wait_until(lambda path=path, old=old: equal_answer(path, old), what=f"equal responses for {path}")
        assert status == 200, path
    directory = os.fsencode(own.root / "by-path").hex()
    status, added = ask(own, "POST", f"/admin/v1/node/1/add-disk/{directory}")
    assert status == 200 and list(added) == ["disk"]
    status, refused = ask(own, "POST", f"/admin/v1/node/1/add-disk/{directory}")
    assert status == 409 and list(refused) == ["error"] and "is already a disk of this node" in refused["error"]
    disk = added["disk"]
    for command in ["drain", "undrain", "offline", "online"]:
        assert ask(own, "POST", f"/admin/v1/disk/{disk[:12]}/{command}") == (200, added), command
    assert ask(own, "POST", "/admin/v1/disk/none/explode") == (404, {"error": "there is no such command"})
    assert ask(own, "POST", "/admin/v1/node/1/add-disk/xy") == (400, {"error": "the directory must be hex-encoded"})
    assert ask(own, "POST", "/admin/v1/node/7/drain") == (404, {"error": "node 7 does not exist"})
    quota = {"bytes": 1000, "objects": None}
    assert ask(own, "POST", "/admin/v1/bucket/kept/quota/1000/none")[1]["quota"] == quota
    assert ask(own, "POST", "/admin/v1/bucket/kept/quota/none/none")[1]["quota"] == dict.fromkeys(quota)
    status, created = ask(own, "POST", f"/admin/v1/account/old/create/{b'old@example.com'.hex()}")
    assert status == 200 and created["email"] == "old@example.com" and len(created) == 7
    assert ask(own, "POST", "/admin/v1/account/old/remove") == (200, {"account": "old"})
    for order in ["heal/stop", "rebalance/pause", "rebalance/resume"]:
        assert ask(own, "POST", f"/admin/v1/{order}") == (200, {}), order
    for order in ["heal/start", "scrub/start"]:
        assert ask(own, "POST", f"/admin/v1/{order}") == (200, {"silent": []}), order
    unsigned = HTTP.request("GET", f"http://127.0.0.1:{own.admin_port}/admin/v1/info")
    assert (unsigned.status, unsigned.data) == (403, b"AccessDenied\n")


def test_a_signature_covers_the_body(own):
    path = "/admin/v2/buckets/kept/quota"
    quota = {"bytes": 5000, "objects": 7}
    assert ask(own, "PUT", path, quota)[1]["quota"] == quota
    for tampered in (b'{"bytes": 5000, "objects": 8}', b"{}", b""):
        status, refused = ask(own, "PUT", path, quota, tampered=tampered)
        assert (status, refused["code"]) == (400, "XAmzContentSHA256Mismatch"), tampered
    for location in SIGNERS:
        modes = ["unsigned"] if location.startswith("v2") else ["unsigned", "unsigned chunks, trailer"]
        for mode in modes:
            status, refused = ask(own, "PUT", path, b"{}", mode, location)
            assert (status, refused["code"]) == (400, "InvalidRequest"), (location, mode)
    assert ask(own, "GET", path)[1]["quota"] == quota
    status, refused = ask(own, "PUT", path, b'{"bytes": 1}' + b" " * (2 << 20))
    assert (status, refused["code"]) == (400, "MaxMessageLengthExceeded")
    assert ask(own, "PUT", path, {})[1]["quota"] == {"bytes": None, "objects": None}


REFUSED = [
    ("GET", "nothing", b"", 404, "NoSuchRoute"),
    ("PUT", "cluster", b"", 405, "MethodNotAllowed"),
    ("GET", "nodes/one/safe-to-stop", b"", 400, "InvalidRequest"),
    ("GET", "nodes/7/safe-to-stop", b"", 404, "NoSuchNode"),
    ("POST", "disks/none/drain", b"", 404, "NoSuchDisk"),
    ("GET", "buckets/nobodys/quota", b"", 404, "NoSuchBucket"),
    ("DELETE", "accounts/nobody", b"", 404, "NoSuchAccount"),
    ("PUT", "buckets/kept/quota", b"", 400, "InvalidRequest"),
    ("PUT", "buckets/kept/quota", {"byte": 1}, 400, "InvalidRequest"),
    ("PUT", "buckets/kept/quota", {"bytes": -1}, 400, "InvalidRequest"),
    ("POST", "nodes/1/disks", {"directory": 7}, 400, "InvalidRequest"),
    ("POST", "nodes/1/disks", {"directory": {"hex": "2f6"}}, 400, "InvalidRequest"),
    ("POST", "nodes/1/disks", {"directory": "/etc"}, 409, "Conflict"),
]


@pytest.mark.parametrize("method,path,body,status,code", REFUSED)
def test_refusals_have_a_code_and_a_message(own, method, path, body, status, code):
    answered, refused = ask(own, method, f"/admin/v2/{path}", body)
    assert (answered, refused["code"], sorted(refused)) == (status, code, ["code", "message"]), refused
    assert refused["message"]


def test_strangers_learn_nothing(own):
    for path in set(document(own)["paths"]) - {"/admin/v2/openapi.json"}:
        answer = HTTP.request("GET", f"http://127.0.0.1:{own.admin_port}{fill(path)}")
        assert answer.status in (403, 405) and answer.json()["code"] in ("AccessDenied", "MethodNotAllowed"), path


def test_a_directory_need_not_be_utf_8(own):
    directory = os.fsencode(own.root) + b"/\xff\xfe"
    done = admin(own.admin_port, "disk", "add", "1", directory)
    assert done.returncode == 0, done.stderr
    assert os.path.isdir(directory) and os.listdir(directory)
    status, refused = ask(own, "POST", "/admin/v2/nodes/1/disks", {"directory": {"hex": directory.hex()}})
    assert status == 409 and "is already a disk of this node" in refused["message"]
