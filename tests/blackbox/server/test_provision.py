"""Buckets and identities that a start is given to make: once, and never against what people have decided since."""

import json
import re
import subprocess
import time

import pytest

from support.cluster import join_token
from support.errors import code
from support.provision import SECRET, YAML, check_everything, iam_client, names
from support.stonecrop import binary, free_port, s3_client, wait_until

WRONG_USE = 2


TOML = f"""
[[policies]]
name = "photographers"
policy = '{{"Statement": {{"Effect": "Allow", "Action": "s3:*", "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]}}}}'

[[groups]]
name = "editors"
policies = ["photographers"]

[[users]]
name = "ann"
groups = ["editors"]
keys = [{{access_key = "ANNSACCESSKEY000", secret_key = "{SECRET}"}}]

[[buckets]]
name = "archive"
object_lock = true

[[buckets]]
name = "photos"
versioning = true
quota = "10GiB"
access = "download"
encryption = "AES256"

[buckets.tags]
team = "web"

[[buckets.lifecycle.Rules]]
ID = "old"
Status = "Enabled"
Filter.Prefix = "tmp/"
Expiration.Days = 30

[[buckets.cors.CORSRules]]
AllowedMethods = ["GET"]
AllowedOrigins = ["https://example.com"]
MaxAgeSeconds = 60
"""

AS_JSON = json.dumps({
    "policies": [{"name": "photographers", "policy": {"Statement": [
        {"Effect": "Allow", "Action": "s3:*", "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]}]}}],
    "groups": [{"name": "editors", "policies": ["photographers"]}],
    "users": [{"name": "ann", "keys": [{"access_key": "ANNSACCESSKEY000", "secret_key": SECRET}], "groups": ["editors"]}],
    "buckets": [
        {"name": "archive", "object_lock": True},
        {
            "name": "photos", "versioning": True, "quota": 10 << 30, "access": "download", "encryption": "AES256",
            "tags": {"team": "web"},
            "lifecycle": {"Rules": [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 30}}]},
            "cors": {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.com"], "MaxAgeSeconds": 60}]},
        },
    ],
}, indent=2)


def write(path, text, encoding="utf-8"):
    path.write_bytes(text.encode(encoding))
    return ["--provision", str(path)]


@pytest.mark.parametrize("name,text,encoding", [
    ("plan.yaml", YAML, "utf-8"),
    ("plan.toml", TOML, "utf-8"),
    ("plan.json", AS_JSON, "utf-8"),
    ("plan.yml", YAML.replace("\n", "\r\n"), "utf-8-sig"),
    ("plan.toml", TOML.replace("\n", "\r\n"), "utf-16"),
    ("plan", AS_JSON.replace("  ", "\t").replace("\n", "\r\n"), "utf-16"),
    ("plan", TOML, "utf-8-sig"),
    ("plan", YAML.replace("name: photos", "name: photos   "), "utf-8"),
], ids=lambda value: value if len(value) < 12 else "")
def test_a_plan_is_carried_out_in_every_format(make_server, tmp_path, name, text, encoding):
    server = make_server(flags=write(tmp_path / name, text, encoding)).start()
    check_everything(server)
    server.restart()
    check_everything(server)
    server.stop()
    assert SECRET not in server.log() + server.output()


@pytest.mark.basic
def test_what_people_have_decided_stays(make_server, tmp_path):
    plan = tmp_path / "plan.yaml"
    server = make_server(flags=write(plan, YAML)).start()
    root, iam = server.client(), iam_client(server)
    iam.delete_access_key(UserName="ann", AccessKeyId="ANNSACCESSKEY000")
    root.delete_bucket_policy(Bucket="photos")
    root.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Suspended"})
    root.delete_bucket(Bucket="archive")
    # Another file, with the same and more in it, and then the old one.
    changed = YAML.replace("access: download", "access: public").replace("10GiB", "20GiB").replace("- archive:locked", "- archive:locked,public\n  - more")
    changed = changed.replace("name: ann\n", "name: bob\n    keys: {access_key: BOBSACCESSKEY000, secret_key: bobs-secret-key}\n  - name: ann\n")
    for text in (YAML, changed, YAML, changed + "# the same\n"):
        write(plan, text)
        server.restart()
        assert names(root) == (["photos"] if text == YAML and "more" not in names(root) else ["more", "photos"])
        assert code(s3_client(server.endpoint, "ANNSACCESSKEY000", SECRET).list_buckets) == "InvalidAccessKeyId"
        assert code(root.get_bucket_policy, Bucket="photos") == "NoSuchBucketPolicy"
        assert root.get_bucket_versioning(Bucket="photos")["Status"] == "Suspended"
    assert code(s3_client(server.endpoint, "BOBSACCESSKEY000", "bobs-secret-key").list_buckets) == "AccessDenied"
    assert "policy of the bucket photos was not set: it was changed outside the plan" in server.log()
    server.stop()


FAULTS = """users:
  - name: ann
    keys: [{access_key: ANNSACCESSKEY000, secret_key: short}]
  - name: bob
    groups: [nobody]
  - nam: eve
buckets:
  - name: Photos
  - name: photos
    versionning: true
    policy: {Statement: []}
    quota: much
    lifecycle: {Rules: [{Status: On}]}
  - photos:publik
dialect: ceph
"""


def test_all_faults_are_named_with_their_lines_before_anything_is_done(tmp_path):
    write(tmp_path / "plan.yaml", FAULTS)
    said = subprocess.run([binary(), "server", "--provision", "plan.yaml", "data"], capture_output=True, text=True, cwd=tmp_path, timeout=60)
    assert said.returncode == WRONG_USE
    lines = [line.strip() for line in said.stderr.splitlines()]
    assert lines[0] == 'stonecrop: the provisioning file "plan.yaml" is not valid, and no part of it was applied:'
    for line, text in [
        (3, "secret key must be"), (5, "no group `nobody`"), (6, "unknown key `nam`"), (6, "`name` is missing"), (8, "`Photos`"),
        (10, "unknown key `versionning`"), (11, "policy: "), (12, "quota: "), (13, "lifecycle: "), (14, "`publik`"),
        (15, "aws or minio"),
    ]:
        assert any(found.startswith(f"line {line}: ") and text in found for found in lines), (line, text, said.stderr)
    assert "short" not in said.stderr and not (tmp_path / "data").exists()


def test_a_misspelled_policy_lists_the_policies_of_both_dialects(tmp_path):
    write(tmp_path / "plan.yaml", "users: [{name: ann, policies: [readwrit]}]")
    said = subprocess.run([binary(), "server", "--provision", "plan.yaml", "data"], capture_output=True, text=True, cwd=tmp_path, timeout=60)
    assert said.returncode == WRONG_USE and "`readwrite`" in said.stderr and "`AmazonS3FullAccess`" in said.stderr


def test_buckets_of_flags_variables_and_bitnami(make_server):
    server = make_server(flags=["--create-bucket", "photos:download,versioned", "--create-bucket", "logs"]).start()
    root = server.client()
    assert names(root) == ["logs", "photos"]
    assert root.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"
    root.delete_bucket(Bucket="logs")
    server.restart()
    assert names(root) == ["photos"]
    server.flags = []
    server.environment["STONECROP_CREATE_BUCKET"] = "photos:locked one"
    server.restart()
    assert names(root) == ["one", "photos"]
    del server.environment["STONECROP_CREATE_BUCKET"]
    server.environment["MINIO_DEFAULT_BUCKETS"] = "two:public,three:none four"
    server.restart()
    assert names(root) == ["four", "one", "photos", "three", "two"]
    assert root.get_bucket_policy_status(Bucket="two")["PolicyStatus"]["IsPublic"]
    server.stop()


def test_a_crash_in_the_middle_is_gone_on_with(make_server, tmp_path):
    for attempt in range(6):
        server = make_server(flags=write(tmp_path / f"{attempt}.yaml", YAML))
        server.spawn()
        wait_until(lambda: "leader elected" in server.log(), what="the metadata")
        time.sleep(0.05 * attempt)
        server.kill()
        check_everything(server.start())
        server.stop()


@pytest.mark.nightly
def test_nodes_with_the_same_plan_start_together(make_server, tmp_path):
    plan, addresses = write(tmp_path / "plan.yaml", YAML), [f"127.0.0.1:{free_port()}" for _ in range(3)]
    first = make_server(flags=["--node-address", addresses[0], "--init"]).start()
    join = ["--join", addresses[0], "--token", join_token(first.output_path)]
    others = [make_server(flags=["--node-address", address, *join]).start() for address in addresses[1:]]
    nodes = [first, *others]
    for node in nodes:
        node.kill()
        node.flags = [*node.flags[:2], *plan]
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.wait_until_ready()
        check_everything(node)
    first.client().delete_bucket(Bucket="archive")
    others[0].restart()
    assert names(others[0].client()) == ["photos"]
    assert not any(re.search("was not (created|set)", node.log()) for node in nodes)
    for node in reversed(nodes):
        node.stop()


def test_the_key_of_minio_encrypts(make_server):
    key = "MINIO_KMS_SECRET_KEY"
    server = make_server(environment={key: "my-minio-key:pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs="}).start()
    root = server.client()
    root.create_bucket(Bucket="bucket")
    root.put_object(Bucket="bucket", Key="s3", Body=b"1", ServerSideEncryption="AES256")
    root.put_object(Bucket="bucket", Key="kms", Body=b"2", ServerSideEncryption="aws:kms", SSEKMSKeyId="my-minio-key")
    server.restart()
    assert [root.get_object(Bucket="bucket", Key=name)["Body"].read() for name in ("s3", "kms")] == [b"1", b"2"]
    server.stop()
    assert "pO3up" not in server.log()
    server.environment[key] = "my-minio-key:short"
    assert server.spawn().process.wait(30) == WRONG_USE
    server.process = None
    assert "stonecrop key create NAME --key-file FILE" in server.log() and "short" not in server.log()
