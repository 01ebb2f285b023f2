"""MinIO's variables and flags for CORS, metrics, audit events and the log."""

import http.client

import pytest

from support.receiver import persistent_receiver
from support.signed import send
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until

ORIGIN = "https://app.example.org"
ROOT_OF_MINIO = {"STONECROP_ACCESS_KEY": None, "STONECROP_SECRET_KEY": None, "MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY}


def anonymous(server, method, path, headers=None):
    connection = http.client.HTTPConnection(server.host, timeout=60)
    connection.request(method, path, headers=(headers or {}) | {"Connection": "close"})
    return connection.getresponse()


def allowed_origin(server, path, origin=ORIGIN):
    headers = {"Origin": origin, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "content-type"}
    return anonymous(server, "OPTIONS", path, headers).getheader("Access-Control-Allow-Origin")


def test_the_origins_of_the_server_apply_to_buckets_without_rules(make_server):
    server = make_server(environment={"MINIO_API_CORS_ALLOW_ORIGIN": "https://*.example.org, http://*host:*"}).start()
    s3 = server.client()
    for bucket in ("plain", "ruled"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_cors(Bucket="ruled", CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://x"]}]})
    assert [allowed_origin(server, path) for path in ("/plain/key", "/missing", "/", "/ruled/key")] == [ORIGIN] * 3 + [None]
    assert allowed_origin(server, "/plain/key", "http://localhost:3000") and not allowed_origin(server, "/plain/key", "https://example.com")
    stored = send(server, "PUT", "/plain/key", b"text", {"Origin": ORIGIN})
    assert stored.getheader("Access-Control-Allow-Origin") == ORIGIN and "etag" in stored.getheader("Access-Control-Expose-Headers")
    assert send(server, "PUT", "/ruled/key", b"text", {"Origin": ORIGIN}).getheader("Access-Control-Allow-Origin") is None
    assert anonymous(server, "GET", "/plain/key", {"Origin": ORIGIN}).status == 403


def test_the_origins_of_the_server_apply_to_health_checks_and_may_contain_question_marks(make_server):
    server, path = make_server(flags=["--cors-allow-origin", "http://app?.*.test"]).start(), "/minio/health/live"
    for origin, is_allowed in [("http://app1.a.test", True), ("http://app.a.test", False), ("http://app12.a.test", False)]:
        expected, response = origin if is_allowed else None, anonymous(server, "GET", path, {"Origin": origin})
        assert (response.status, response.getheader("Access-Control-Allow-Origin")) == (200, expected)
        assert allowed_origin(server, path, origin) == expected


def test_only_a_store_that_is_created_with_the_root_of_minio_allows_every_origin(make_server):
    created, converted = make_server(environment=ROOT_OF_MINIO).start(), make_server().start()
    for server, other in [(created, dict(converted.environment)), (converted, dict(created.environment))]:
        assert send(server, "PUT", "/files").status == 200
        server.environment = other
        server.restart()
    assert [allowed_origin(server, "/files/key") for server in (created, converted)] == [ORIGIN, None]
    assert ["--cors-allow-origin off" in server.log() for server in (created, converted)] == [True, False]
    created.flags = ["--cors-allow-origin", "off"]
    created.restart()
    assert allowed_origin(created, "/files/key") is None


@pytest.mark.parametrize(("value", "status"), [("public", 200), ("jwt", 403)])
def test_metrics_are_public_on_request(make_server, value, status):
    server = make_server(environment={"MINIO_PROMETHEUS_AUTH_TYPE": value}).start()
    assert [anonymous(server, "GET", f"/minio/v2/metrics/{page}").status for page in ("cluster", "node", "bucket")] == [status] * 3


def test_an_audit_webhook_is_applied_and_an_unusable_service_is_reported(make_server):
    with persistent_receiver() as hook:
        variables = {
            "MINIO_AUDIT_WEBHOOK_ENABLE_log": "on",
            "MINIO_AUDIT_WEBHOOK_ENDPOINT_log": f"{hook.url}/audit",
            "MINIO_AUDIT_WEBHOOK_AUTH_TOKEN_log": "verbatim",
            "MINIO_NOTIFY_MYSQL_ENABLE": "on",
            "MINIO_IDENTITY_OPENID_CONFIG_URL": "http://keycloak:8080/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": "store",
            "MINIO_IDENTITY_OPENID_CLIENT_SECRET": "hush-hush",
        }
        server = make_server(environment=variables).start()
        server.client().create_bucket(Bucket="audited")
        wait_until(lambda: "audited" in str(hook.messages("/audit")), what="the audit event")
    assert hook.posts[-1][2]["Authorization"] == "verbatim"
    log = server.log()
    assert "MySQL targets are not supported" in log and "MINIO_IDENTITY_OPENID_*" in log and "hush-hush" not in log


def test_the_flags_of_minio_start_a_server(make_server):
    server = make_server(flags=["-quiet", "--anonymous", "--idle-timeout", "30s", "--memlimit=512MiB"]).start()
    log = server.log()
    assert server.output() == "" and "--anonymous --idle-timeout" in log and f'"memory":{512 << 20}' in log
