"""Restores of tables in combination with tags, encryption, denials and damaged records."""

import pytest

from support.identities import allow, deny, policy
from support.sites import side as running_side
from support.snapshots import contents, write
from support.tables import fork_of, listing, new_lake, outcomes, pages, rows
from support.warehouse import Refused, Warehouse, key_of

SECRET = [{"Key": "class", "Value": "secret"}]
CATALOG = ".stonecrop/catalog/"


@pytest.fixture(scope="module")
def side(tmp_path_factory):
    yield from running_side(tmp_path_factory.mktemp("restore-checks"))


@pytest.mark.parametrize("changed", ["tags", "encryption"])
def test_a_restore_warns_that_a_file_keeps_its_attributes(side, changed):
    bucket, s3 = side.bucket(), side.s3
    arn = "arn:aws:kms:us-east-1:123456789012:key/" + s3.put_object(Bucket=bucket, Key="plain", ServerSideEncryption="aws:kms")["SSEKMSKeyId"]
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    file = {"Bucket": bucket, "Key": key_of(new_lake(side, "a", bucket=bucket).load("db.a").data_files()[0])}
    state = lambda: (s3.get_object_tagging(**file)["TagSet"], s3.head_object(**file)["ServerSideEncryption"])
    if changed == "tags":
        s3.put_object_tagging(**file, Tagging={"TagSet": SECRET})
    else:
        s3.update_object_encryption(**file, ObjectEncryption={"SSEKMS": {"KMSKeyArn": arn}})
    present = state()
    assert f"{file['Key']} keep their present tags and encryption" in side.run("restore", f"{bucket}/tables/", "--to", "one", "--yes")
    assert state() == present
    s3.delete_object(**file)
    assert side.run.json("table", "restore", bucket, "db.a", "--to", "one", "--yes")[-1]["warning"] is None
    assert state() == ([], "AES256") != present


@pytest.mark.parametrize("commits", [False, True])
def test_a_merge_warns_of_the_tags_that_it_omits(side, commits):
    lake = new_lake(side, "a", "b")
    fork, key = fork_of(lake), key_of(lake.load("db.a").data_files()[0])
    fork.load("db.b").write("notes.txt", b"omitted too")
    side.s3.put_object_tagging(Bucket=fork.bucket, Key=key, Tagging={"TagSet": SECRET})
    if commits:
        fork.load("db.a").append(2)
    side.run("merge", fork.bucket, lake.bucket, "--yes", said=f"{key} are not merged")
    assert rows(lake) == rows(fork)


@pytest.mark.parametrize("record", ["warehouse.json", "locations/", "tables/"])
@pytest.mark.parametrize("is_overwritten", [False, True])
def test_a_restore_over_a_damaged_record_names_a_remedy_that_works(side, record, is_overwritten):
    lake, s3 = new_lake(side, "a"), side.s3
    named = {"Bucket": lake.bucket, "Key": listing(side, lake, CATALOG + record)[0]["Key"]}
    restore = lambda **expected: side.run("restore", f"{lake.bucket}/tables/", "--to", "one", "--yes", **expected)
    if is_overwritten:
        s3.put_object(**named, Body=b"junk")
        restore(code=1, said="but no catalog" if record == "warehouse.json" else "delete it through S3")
    s3.delete_object(**named)
    if record == "warehouse.json":
        restore(code=1, said="copy it from the snapshot")
        side.run("cp", f"s3://{lake.bucket}--at-one/{named['Key']}", f"s3://{lake.bucket}/{named['Key']}")
    elif record == "locations/":
        restore(code=1, said="Drop it")
        lake.drop("db.a")
    restore()
    assert listing(side, lake, named["Key"]) and rows(lake) == {"a": [1]}


def test_a_restore_uses_the_quota_that_a_replaced_file_frees(side):
    lake = new_lake(side, "a")
    first, *others = keys = [lake.load("db.a").folder + name for name in "abc"]
    write(side.s3, lake.bucket, dict.fromkeys(keys, bytes(10_000)))
    side.s3.create_bucket(Bucket=f"{lake.bucket}--at-two")
    write(side.s3, lake.bucket, {first: bytes(100_000)} | dict.fromkeys(others))
    side.run("admin", "bucket", "quota", lake.bucket, "--bytes", "110000")
    assert outcomes(pages(lake, "restore", {"to": "two", "table": "db\x1fa", "max-keys": 2})) == {}
    assert contents(side.s3, lake.bucket) == contents(side.s3, f"{lake.bucket}--at-two")


def test_a_restore_of_the_whole_bucket_obeys_a_denial_for_a_table(side):
    lake = new_lake(side, "a", "b")
    guard = deny("s3tables:*", "arn:aws:s3tables:*:*:bucket/*/table/*", Condition={"StringEquals": {"s3tables:tableName": "b"}})
    user = side.root.user("guarded", allow("*"), guard)
    keys = {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key}
    lake.load("db.a").append(2)
    assert side.run.json("restore", lake.bucket, "--to", "one", "--yes", **keys)[-1]["atomic"]
    lake.load("db.b").append(2)
    side.run("restore", lake.bucket, "--to", "one", "--yes", code=1, said="s3tables:", **keys)
    assert rows(lake) == {"a": [1], "b": [1, 2]}


def test_under_a_tag_condition_a_deleted_file_is_read_by_those_who_may_restore_it(side):
    lake = new_lake(side, "a")
    lake.drop("db.a", purge=True)
    by_tag = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
    side.s3.put_bucket_policy(Bucket=lake.bucket, Policy=policy(deny("s3:GetObject", f"arn:aws:s3:::{lake.bucket}/*", Principal="*", Condition=by_tag)))
    assert rows(Warehouse(side.server, f"{lake.bucket}--at-one", vended=True)) == {"a": [1]}
    user = side.root.user("reader", allow(["s3tables:*", "s3:ListBucketVersions"]))
    table = Warehouse(side.server, f"{lake.bucket}--at-one", user, vended=True).load("db.a")
    with pytest.raises(Refused, match="RestoreBucket"):
        table.amounts()
