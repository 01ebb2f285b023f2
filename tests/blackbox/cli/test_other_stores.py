"""The client with stores that differ from Stonecrop: regions, refused features, transient errors and decompression."""

import gzip
import urllib.request

import pytest

from support.commands import Commands
from support.gateway import Gateway, refusal
from support.sites import Side
from support.stonecrop import body
from support.two_sites import add_site

pytestmark = pytest.mark.first_answer  # The gateway forwards to one node, and the tests count attempts.

LARGE = body(33 << 20)
REGION = "eu-central-1"
WRONG_REGION = {
    "header": refusal(301, "PermanentRedirect", headers={"x-amz-bucket-region": REGION}),
    "document": refusal(400, "AuthorizationHeaderMalformed", more=f"<Region>{REGION}</Region>"),
    "message": refusal(400, "AuthorizationHeaderMalformed", f"the region is wrong; expecting '{REGION}'"),
    "location": refusal(400, "AuthorizationHeaderMalformed"),
}


@pytest.fixture
def store(server):
    with Gateway(server) as gateway:
        yield gateway


@pytest.fixture
def run(store, tmp_path):
    return Commands(tmp_path, store.endpoint)


def stored(s3, bucket, key="key"):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def in_region(hint):
    def rule(request):
        if hint == "location" and request.path.endswith("?location"):
            return 200, {}, f"<LocationConstraint>{REGION}</LocationConstraint>".encode()
        return None if REGION in request.headers.get("authorization", request.path) else WRONG_REGION[hint]

    return rule


def failing(responses, applies=lambda _: True):
    return lambda request: responses.pop() if responses and applies(request) else None


@pytest.mark.parametrize("hint", WRONG_REGION)
def test_the_region_is_learned(run, store, bucket, hint):
    store.rule = in_region(hint)
    [link] = run.json("share", "--upload", f"s3://{bucket}/key")
    urllib.request.urlopen(urllib.request.Request(link["share"], b"hello", method="PUT")).close()
    assert run.json("stat", f"s3://{bucket}/key")[0]["size"] == 5
    store.seen.clear()
    assert run("cat", *[f"s3://{bucket}/key"] * 4) == "hello" * 4
    assert sum("us-east-1" in seen.headers["authorization"] for seen in store.seen) <= 2
    assert all(seen.headers["user-agent"].startswith("stonecrop/") for seen in store.seen)


def test_each_bucket_has_its_own_region(run, store, s3, bucket):
    def rule(request):
        region = request.path.split("/")[1].split("?")[0]
        return None if f"/{region}/" in request.headers["authorization"] else (301, {"x-amz-bucket-region": region}, b"")

    s3.create_bucket(Bucket=f"{bucket}-far")
    s3.put_object(Bucket=bucket, Key="key", Body=b"hello")
    store.rule = rule
    run("sync", f"s3://{bucket}", f"s3://{bucket}-far")
    assert stored(s3, f"{bucket}-far") == b"hello"


def test_endless_and_invalid_regions_are_errors(run, store, bucket):
    for region, count in [("region-{}", 3), ("a/b {}", 1)]:
        store.seen.clear()
        store.rule = lambda _, name=region: refusal(301, "PermanentRedirect", more=f"<Region>{name.format(len(store.seen))}</Region>")
        run("put", f"s3://{bucket}/key", code=1, said="PermanentRedirect")
        assert len(store.requests("PUT")) == count


def test_a_refusal_during_the_upload_is_read(run, store, s3, bucket):
    store.before_body = in_region("document")
    run("put", f"s3://{bucket}/key", standard_input=LARGE[: 7 << 20])
    assert stored(s3, bucket) == LARGE[: 7 << 20]


def without_checksums(response):
    return lambda request: response if "x-amz-checksum" in str(request.headers) or b"<Checksum" in request.body[:999] else None


@pytest.mark.parametrize("response", [refusal(501, "NotImplemented"), refusal(400, "InvalidArgument")])
def test_content_md5_replaces_a_refused_checksum(run, store, bucket, tmp_path, response):
    store.rule = without_checksums(response)
    for content in [b"hello", LARGE]:
        (tmp_path / "file").write_bytes(content)
        run("cp", "file", f"s3://{bucket}/key")
        run("cp", f"s3://{bucket}/key", "copy")
        assert (tmp_path / "copy").read_bytes() == content
    assert sum("content-md5" not in seen.headers for seen in store.requests("PUT")) == 1
    run("backup", "init", f"s3://{bucket}/backups", "--key-file", "key")


def test_checksums_can_be_turned_off_and_damage_is_still_detected(run, store, s3, bucket):
    store.rule = lambda request: setattr(request, "body", request.body.upper())
    variables = {"AWS_REQUEST_CHECKSUM_CALCULATION": "WHEN_REQUIRED", "AWS_MAX_ATTEMPTS": "2"}
    run("put", f"s3://{bucket}/key", standard_input=b"hello", code=1, said="BadDigest", **variables)
    assert ["checksum" in str(seen.headers) for seen in store.requests("PUT")] == [False, False]
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_refused_tags_are_reported_until_they_are_stored(store, s3, bucket, make_server):
    def rule(request):
        if "x-amz-tagging" in request.headers:
            return refusal(501, "NotImplemented")
        return tagging if request.path.endswith("tagging") and request.command == "PUT" else None

    store.rule, tagging, here = rule, refusal(501, "NotImplemented"), Side(make_server().start())
    source, objects = here.bucket(is_versioned=True), {"small": b"hello", "large": LARGE[: 9 << 20]}
    for key, content in objects.items():
        here.s3.put_object(Bucket=source, Key=key, Body=content, Tagging="a%20b=c%2Bd")
    add_site(here.run, "far", store.endpoint, "--plain")
    here.run("replicate", source, "far", "--to", bucket)
    assert here.wait(source, "failing", saying="without its tags")["failed"] == 2
    assert {key: stored(s3, bucket, key) for key in objects} == objects
    tagging = 200, {}, b""
    here.wait(source, "failing", saying="the tags that were sent")
    tagging = None
    here.s3.put_object(Bucket=source, Key="later", Tagging="a%20b=c%2Bd")
    here.run("replicate", "status", source, "--wait", "2m")
    for key in [*objects, "later"]:
        assert s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"] == [{"Key": "a b", "Value": "c+d"}]


@pytest.mark.parametrize(("status", "code"), [(400, "RequestTimeout"), (400, "Throttling"), (509, "Limit"), (200, "InternalError")])
def test_transient_errors_are_retried(run, store, s3, bucket, status, code):
    store.rule = failing([refusal(status, code)], lambda request: request.command == "PUT")
    run("put", f"s3://{bucket}/key", standard_input=b"hello")
    assert stored(s3, bucket) == b"hello" and len(store.requests("PUT")) == 2


def test_copies_and_completions_that_fail_after_200_are_retried(run, store, s3, bucket):
    failures = [refusal(200, "SlowDown"), (200, {}, b'<?xml version="1.0"?>\n  '), (200, {}, b"")]
    store.rule = failing(failures.copy(), lambda request: request.command == "POST" and "uploadId" in request.path)
    run("put", f"s3://{bucket}/key", standard_input=LARGE)
    store.rule = failing(failures, lambda request: "x-amz-copy-source" in request.headers)
    run("cp", f"s3://{bucket}/key", f"s3://{bucket}/copy")
    assert stored(s3, bucket, "copy") == LARGE and not failures


@pytest.mark.parametrize("announcement", [{}, {"x-goog-stored-content-encoding": "gzip"}])
def test_stored_bytes_are_read_from_a_store_that_recodes_them(run, store, s3, bucket, tmp_path, announcement):
    def rule(request):
        status, headers, content = request.forward()
        accepts = "gzip" in request.headers.get("accept-encoding", "")
        if "content-encoding" in headers and accepts:
            return status, headers, content
        if "content-encoding" not in headers and not accepts:
            # The warning makes the client try gzip, whose result it must discard.
            return status, headers | {"warning": "214 proxy"}, content
        headers.pop("content-length", None)
        if headers.pop("content-encoding", None):
            status, headers, content = 200, headers | announcement, b"decompressed"
        else:
            headers["content-encoding"], content = "gzip", gzip.compress(content)
        return status, headers | {"connection": "close"}, content

    objects = {"small": gzip.compress(b"hello"), "large": gzip.compress(LARGE, 0), "plain": b"hello"}
    for key, content in objects.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content, **{} if key == "plain" else {"ContentEncoding": "gzip"})
    store.rule = rule
    run("sync", f"s3://{bucket}", "copy")
    assert all((tmp_path / "copy" / key).read_bytes() == content for key, content in objects.items())


def test_a_store_that_always_decompresses_is_an_error(run, store):
    store.rule = lambda _: (200, {"x-goog-stored-content-encoding": "gzip"}, b"decompressed")
    assert run("cat", "s3://bucket/key", code=1, said="the stored bytes") == ""


def without_headers(*starts):
    def rule(request):
        status, headers, content = request.forward()
        return status, {name: value for name, value in headers.items() if not name.startswith(starts)} | {"connection": "close"}, content

    return rule


def test_objects_without_a_content_length_are_moved_whole_or_not_at_all(run, store, s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
    store.rule = without_headers("content-length", "content-range")
    run("mv", "-r", f"s3://{bucket}", "copy", code=1, said="the object's size")
    assert not (tmp_path / "copy/large").exists()
    objects = {"empty": b"", "small": b"hello"}
    for key, content in objects.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content)
    store.rule = without_headers("content-length")
    assert run("cat", "--tail", "2", f"s3://{bucket}/small") == "lo"
    run("mv", "-r", f"s3://{bucket}", "copy")
    assert all((tmp_path / "copy" / key).read_bytes() == content for key, content in (objects | {"large": LARGE}).items())
