"""What clients do that no specification mentions, each as it was seen."""

import json
import socket
import subprocess
import sys
import time
import urllib.parse
from xml.etree import ElementTree

import boto3
import botocore.config
import pytest

from support.errors import code
from support.forms import HTTP
from support.identities import Identity
from support.programs import AWS_DIRECTORY
from support.raw_requests import ask, send, signed
from support.signed import presign
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, binary, body, wait_until

MIB = 1024 * 1024

pytestmark = pytest.mark.first_answer


def test_empty_files_hold_up_nobody(server, s3, bucket, tmp_path):
    """Version 1 of the aws CLI waits for `100 Continue` before each file, and misreads the next answer if none comes."""
    answer = ask(server, "PUT", f"/{bucket}/empty", headers={"Expect": "100-continue"})[2]
    assert (answer.status, answer.headers["Connection"]) == (200, "close")
    files = {f"{number}.txt": b"" if number % 2 else b"content" for number in range(6)}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    environment = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_DEFAULT_REGION": REGION, "HOME": str(tmp_path)}
    command = [sys.executable, AWS_DIRECTORY / "aws", "--endpoint-url", server.endpoint, "s3", "sync", tmp_path, f"s3://{bucket}/synced/"]
    subprocess.run(command, env=environment, check=True, timeout=50)
    synced = s3.list_objects_v2(Bucket=bucket, Prefix="synced/")["Contents"]
    assert {entry["Key"]: entry["Size"] for entry in synced} == {f"synced/{name}": len(content) for name, content in files.items()}


def test_a_copy_is_finished_though_its_client_has_gone(server, s3, bucket):
    content = body(24 * MIB, 1)
    # Encrypted, so that the bytes have to be copied.
    s3.put_object(Bucket=bucket, Key="source", Body=content, ServerSideEncryption="AES256")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]
    source = {"x-amz-copy-source": f"/{bucket}/source"}

    def is_copying():
        # A request counts as in progress before it is authorised. It uses body memory only afterwards.
        metrics = server.metrics()
        return metrics.get("stonecrop_s3_requests_in_progress") and metrics.get("stonecrop_body_memory_used_bytes")

    def abandon(path, is_done):
        headers = signed(server, "PUT", path, headers=source) | {"Content-Length": "0"}
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        with socket.create_connection(server.address) as connection:
            connection.sendall(f"PUT {path} HTTP/1.1\r\n{head}\r\n".encode())
            wait_until(lambda: is_copying() or is_done(), what="the start of the copy")
            # The gauges may still count the previous request.
            time.sleep(0.5)
        wait_until(is_done, what="the end of the copy")

    abandon(f"/{bucket}/copy", lambda: code(s3.head_object, Bucket=bucket, Key="copy") is None)
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == content
    parts = lambda: s3.list_parts(Bucket=bucket, Key="parts", UploadId=upload).get("Parts")
    abandon(f"/{bucket}/parts?partNumber=1&uploadId={upload}", parts)


def link(server, path, **parameters):
    """A link for an upload that has these parameters signed into its query, as SDKs for JavaScript do it."""
    separator = "&" if "?" in path else "?"
    return presign("PUT", f"{server.endpoint}{path}{separator}{urllib.parse.urlencode(parameters)}", expires=600)


def test_upload_links_with_the_checksum_of_nothing_take_any_body(server, s3, bucket):
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]
    for path in (f"/{bucket}/key", f"/{bucket}/parts?partNumber=1&uploadId={upload}"):
        for algorithm, of_nothing in [("crc32", "AAAAAA=="), ("crc64nvme", "AAAAAAAAAAA="), ("sha1", "2jmj7l5rSw0yVb/vlWAYkK/YBwk=")]:
            url = link(server, path, **{f"x-amz-checksum-{algorithm}": of_nothing})
            assert HTTP.request("PUT", url, body=b"a photo").status == 200, (path, algorithm)
    # Whoever signs the checksum of something means it.
    url = link(server, f"/{bucket}/key", **{"x-amz-checksum-crc32": "DUoRhQ=="})
    assert HTTP.request("PUT", url, body=b"hello world").status == 200
    assert HTTP.request("PUT", url, body=b"HELLO WORLD").status == 400


def test_terraform_finds_the_transition_size_again(s3, bucket):
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 30}}
    for sent, told in [({}, "all_storage_classes_128K"), ({"TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}, "varies_by_storage_class")]:
        put = s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]}, **sent)
        got = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
        assert (put["TransitionDefaultMinimumObjectSize"], got["TransitionDefaultMinimumObjectSize"], got["Rules"]) == (told, told, [rule])
    wrong = {"TransitionDefaultMinimumObjectSize": "large"}
    assert code(s3.put_bucket_lifecycle_configuration, Bucket=bucket, LifecycleConfiguration={"Rules": [rule]}, **wrong) == "InvalidArgument"


def test_version_2_signs_links_to_one_object_and_nothing_else(make_server):
    server = make_server().start()
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="key", Body=b"content")
    session = Identity(server, ACCESS_KEY, SECRET_KEY).client("sts").get_session_token()["Credentials"]
    old = botocore.config.Config(signature_version="s3", s3={"addressing_style": "path"})

    def signer(server, access_key, secret_key, token=None):
        keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key, "aws_session_token": token}
        return boto3.client("s3", endpoint_url=server.endpoint, region_name=REGION, config=old, **keys)

    temporary = signer(server, session["AccessKeyId"], session["SecretAccessKey"], session["SessionToken"])
    named = {"Bucket": "bucket", "Key": "key"}
    for signs in (signer(server, ACCESS_KEY, SECRET_KEY), temporary):
        url = signs.generate_presigned_url("get_object", Params=named | {"ResponseContentType": "text/plain"})
        assert "AWSAccessKeyId" in url
        answer = HTTP.request("GET", url)
        assert (answer.data, answer.headers["Content-Type"]) == (b"content", "text/plain")
        assert HTTP.request("GET", url.replace("text%2Fplain", "text%2Fhtml")).status == 403
        assert HTTP.request("HEAD", signs.generate_presigned_url("head_object", Params=named)).status == 200
        for method, operation, parameters in [
            ("PUT", "put_object", named),
            ("DELETE", "delete_object", named),
            ("GET", "get_object_acl", named),
            ("GET", "list_objects_v2", {"Bucket": "bucket"}),
            ("GET", "list_buckets", {}),
        ]:
            answer = HTTP.request(method, signs.generate_presigned_url(operation, Params=parameters))
            assert answer.status == 400 and b"InvalidRequest" in answer.data, (operation, answer.status, answer.data)
    strict = make_server(flags=["--signature-v2=false"]).start()
    url = signer(strict, ACCESS_KEY, SECRET_KEY).generate_presigned_url("get_object", Params=named)
    assert HTTP.request("GET", url).status == 400


def test_clients_of_any_region_are_served_unless_one_is_set(make_server):
    server = make_server().start()
    assert ask(server, "GET", "/", region="eu-west-3")[0] == 200
    s3 = server.client()
    s3.create_bucket(Bucket="there", CreateBucketConfiguration={"LocationConstraint": "eu-west-3"})
    s3.create_bucket(Bucket="here")
    assert s3.get_bucket_location(Bucket="there")["LocationConstraint"] == "eu-west-3"
    assert [ask(server, "PUT", path)[0] for path in ("/here", "/there")] == [200, 409]
    assert s3.head_bucket(Bucket="there")["BucketRegion"] == "eu-west-3"
    assert [bucket["Name"] for bucket in s3.list_buckets(BucketRegion="eu-west-3")["Buckets"]] == ["there"]
    strict = make_server(flags=["--region", REGION]).start()
    assert ask(strict, "GET", "/", region="eu-west-3")[:2] == (400, "AuthorizationHeaderMalformed")


def test_proxies_may_replace_the_accept_encoding_that_was_signed(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"content")
    for original in ("identity", "gzip"):
        headers = signed(server, "GET", f"/{bucket}/key", headers={"Accept-Encoding": original})
        for sent, status in [(original, 200), ("gzip", 200), ("gzip, br", 200), ("zstd", 403)]:
            assert send(server, "GET", f"/{bucket}/key", headers=headers | {"Accept-Encoding": sent})[0] == status, (original, sent)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_documents_are_read_as_windows_saves_them(server, s3, bucket, encoding):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/ä*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}, ensure_ascii=False)
    assert ask(server, "PUT", f"/{bucket}?policy", policy.encode(encoding))[0] in (200, 204)
    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == policy
    tagging = "<Tagging><TagSet><Tag><Key>color</Key><Value>grün</Value></Tag></TagSet></Tagging>"
    assert ask(server, "PUT", f"/{bucket}?tagging", tagging.encode(encoding))[0] in (200, 204)
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "color", "Value": "grün"}]


def test_a_configuration_in_utf_16_is_refused_with_that_reason(tmp_path):
    (tmp_path / "stonecrop.toml").write_text('region = "eu-west-3"\n', encoding="utf-16")
    command = [binary(), "server", "--config", tmp_path / "stonecrop.toml", tmp_path / "disk"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert ended.returncode != 0 and "UTF-16" in ended.stderr, ended.stderr


def test_veeam_is_told_what_the_store_can_do_and_takes(server, s3, bucket):
    folder = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c"

    def read(name, **wanted):
        answer = s3.get_object(Bucket=bucket, Key=f"{folder}/{name}.xml", **wanted)
        content = answer["Body"].read()
        head = s3.head_object(Bucket=bucket, Key=f"{folder}/{name}.xml")
        assert (head["ContentType"], head["ContentLength"]) == ("application/xml", int(answer["ContentRange"].split("/")[1]) if wanted else len(content))
        return content.decode()

    system = ElementTree.fromstring(read("system"))
    assert system.tag == "SystemInfo" and system.findtext("ProtocolVersion") == '"1.0"'
    assert system.findtext("ModelName").startswith('"Stonecrop ')
    able = {element.tag: element.text for element in system.find("ProtocolCapabilities")}
    assert able == {"CapacityInfo": "true", "UploadSessions": "false", "IAMSTS": "false"}
    assert read("system", Range="bytes=1-4") == "?xml"

    def capacity():
        element = ElementTree.fromstring(read("capacity"))
        return {name: int(element.findtext(name)) for name in ("Capacity", "Available", "Used")}

    whole = capacity()
    assert whole["Capacity"] == whole["Available"] + whole["Used"] and 0 < whole["Available"]
    s3.put_object(Bucket=bucket, Key="backup", Body=body(MIB, 2))
    environment = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": f"http://{server.address[0]}:{server.admin_port}"}
    subprocess.run([binary(), "admin", "bucket", "quota", bucket, "--bytes", str(3 * MIB)], env=environment, check=True, timeout=30)
    assert capacity() == {"Capacity": 3 * MIB, "Available": 2 * MIB, "Used": MIB}

    # Neither is in the bucket, and who has no key learns nothing.
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["backup"]
    anybody = {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [anybody]}))
    assert HTTP.request("GET", f"{server.endpoint}/{bucket}/backup").status == 200
    assert HTTP.request("GET", f"{server.endpoint}/{bucket}/{folder}/capacity.xml").status == 404
    s3.put_object(Bucket=bucket, Key=f"{folder}/system.xml", Body=b"what somebody put there", ContentType="application/xml")
    assert read("system") == "what somebody put there"
