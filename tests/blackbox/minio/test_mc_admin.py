"""`mc admin` and `mc quota` of the binary. Expected output is that of MinIO's client."""

import json

import pytest

from support.errors import code
from support.identities import Identity, allow, policy
from support.mc import Mc

SECRET = "secret-of-a-user"
READING = policy(allow(["s3:GetObject"], ["arn:aws:s3:::*"]))


@pytest.fixture
def store(make_server):
    started = make_server().start()
    # The routes have the paths of keys in this bucket.
    started.client().create_bucket(Bucket="minio")
    return started


@pytest.fixture
def mc(store, tmp_path):
    (tmp_path / "read.json").write_text(READING, encoding="utf-16")

    def run(line, **options):
        output = Mc(tmp_path, store)(*line.split(), **options)
        return json.loads(output) if "--json" in line else output

    return run


def can_write(store, key, secret=SECRET):
    return code(Identity(store, key, secret).s3.put_object, Bucket="minio", Key="a", Body=b"text") is None


def test_an_init_job_can_run_twice(store, mc):
    assert mc("admin user info store ann --json", code=1)["error"]["cause"]["error"]["Code"] == "XMinioAdminNoSuchUser"
    for _ in range(2):
        assert mc("admin user add store", stdin=f"ann\n{SECRET}\n") == "Added user `ann` successfully.\n"
        mc("admin policy create store read read.json")
        mc("admin group add store team ann")
        assert mc("admin policy attach store read --user=ann") == "Attached Policies: [read]\nTo User: ann\n"
        mc("admin policy set store readwrite group=team")
    groups = [{"name": "team", "policies": ["readwrite"]}]
    expected = {"status": "success", "accessKey": "ann", "policyName": "read", "userStatus": "enabled", "memberOf": groups}
    assert mc("admin user info store ann --json") == mc("admin user ls store --json") == expected
    assert mc("admin policy info store read --json")["policyInfo"]["Policy"] == json.loads(READING)
    assert "Effective Policies:\n      read, readwrite" in mc("admin policy entities store -u ann -u Zed")
    assert store.client().list_objects_v2(Bucket="minio")["KeyCount"] == 0 and can_write(store, "ann")
    mc("admin group rm store team", code=1)
    mc("admin group rm store team ann")
    assert not can_write(store, "ann")


def test_both_families_of_commands_manage_the_same_keys(store, mc, tmp_path):
    mc(f"admin accesskey create store --access-key job --secret-key {SECRET} --policy read.json --expiry 2099-01-31")
    shown = mc("admin user svcacct info store job --json")
    assert (shown["policy"], shown["expiration"]) == (json.loads(READING), "2099-01-31T00:00:00Z") and not can_write(store, "job")
    (tmp_path / "empty.json").write_text("{}")
    assert "no statements" in mc("admin accesskey create store --policy empty.json", code=1)
    mc("admin accesskey edit store job --policy empty.json")
    assert can_write(store, "job")
    mc("admin user svcacct disable store job")
    assert "Status: disabled" in mc("admin accesskey info store job") and not can_write(store, "job")
    mc("admin user svcacct rm store job")
    new = mc(f"admin user svcacct add store {shown['parentUser']} --json")
    assert [key["accessKey"] for key in mc("admin accesskey ls store --json")["svcaccs"]] == [new["accessKey"]]
    assert can_write(store, new["accessKey"], new["secretKey"])


def test_quotas_status_and_refusals(store, mc):
    mc("quota set store/minio --size 1kb")
    mc("quota clear store/minio/prefix", code=1)
    assert mc("quota info store/minio --json") == {"status": "success", "bucket": "minio", "quota": 1000, "type": "hard"}
    assert code(store.client().put_object, Bucket="minio", Key="a", Body=bytes(2048)) is not None
    mc("admin bucket quota store/minio --clear")
    store.client().put_object(Bucket="minio", Key="a", Body=bytes(2048))
    assert mc("admin info store").endswith("2.0 KiB Used, 1 Bucket, 1 Object\n1 drive online, 0 drives offline, EC:0\n")
    assert "`stonecrop admin heal`" in mc("admin heal store", code=1)
