"""Permissions that depend on the tags of objects: those that one would get, wherever they come from, and those that it has."""

import pytest

from support.errors import code
from support.identities import allow, bucket as bucket, deny, identities as identities, name as name, root as root


def tagging(**tags):
    return {"TagSet": [{"Key": key, "Value": value} for key, value in tags.items()]}


def tags_of(client, bucket, key):
    return {tag["Key"]: tag["Value"] for tag in client.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}


READ = allow(["s3:GetObject", "s3:GetObjectTagging", "s3:GetObjectAttributes", "s3:PutObject"])


@pytest.fixture
def painters(root, name):
    """Two who may give objects a colour and nothing else: by permission, and by prohibition."""
    only_color = {"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": ["color"]}}
    with_secret = {"Null": {"s3:RequestObjectTag/secret": "false"}}
    return [
        root.user(name + "-allowed", READ, allow("s3:PutObjectTagging", Condition=only_color)),
        root.user(name + "-denied", READ, allow("s3:PutObjectTagging"), deny("s3:PutObjectTagging", Condition=with_secret)),
    ]


def test_policies_see_the_tags_that_a_body_gives(root, painters, bucket):
    for painter in painters:
        named = {"Bucket": bucket, "Key": "key"}
        assert code(painter.s3.put_object_tagging, **named, Tagging=tagging(color="red")) is None
        assert code(painter.s3.put_object_tagging, **named, Tagging=tagging(secret="yes")) == "AccessDenied"
        assert code(painter.s3.put_object_tagging, **named, Tagging=tagging(color="red", secret="yes")) == "AccessDenied"
        assert code(painter.s3.put_object, **named, Body=b"", Tagging="secret=yes") == "AccessDenied"
        assert tags_of(root.s3, bucket, "key") == {"color": "red"}


def test_policies_see_the_tags_that_a_copy_takes_along(root, painters, bucket):
    root.s3.put_object(Bucket=bucket, Key="secret", Body=b"", Tagging="secret=yes")
    root.s3.put_object(Bucket=bucket, Key="red", Body=b"", Tagging="color=red")
    for painter in painters:
        copy = {"Bucket": bucket, "Key": "copy"}
        assert code(painter.s3.copy_object, **copy, CopySource=f"{bucket}/secret") == "AccessDenied"
        # What a header says counts for nothing here.
        assert code(painter.s3.copy_object, **copy, CopySource=f"{bucket}/secret", Tagging="color=red") == "AccessDenied"
        assert code(painter.s3.copy_object, **copy, CopySource=f"{bucket}/red") is None
        assert tags_of(root.s3, bucket, "copy") == {"color": "red"}
        replaced = {"TaggingDirective": "REPLACE", "Tagging": "color=blue"}
        assert code(painter.s3.copy_object, **copy, CopySource=f"{bucket}/secret", **replaced) is None
        assert tags_of(root.s3, bucket, "copy") == {"color": "blue"}


def test_who_may_not_read_tags_is_not_told_how_many_there_are(root, name, bucket):
    root.s3.put_object(Bucket=bucket, Key="red", Body=b"", Tagging="color=red")
    reader, named = root.user(name, allow("s3:GetObject")), {"Bucket": bucket, "Key": "red"}
    for call in ("get_object", "head_object"):
        assert getattr(root.s3, call)(**named)["ResponseMetadata"]["HTTPHeaders"]["x-amz-tagging-count"] == "1"
        assert "x-amz-tagging-count" not in getattr(reader.s3, call)(**named)["ResponseMetadata"]["HTTPHeaders"]
    # Nor may he take them along to where he could read them.
    assert code(root.user(name + "-copier", allow(["s3:GetObject", "s3:PutObject", "s3:PutObjectTagging"])).s3.copy_object,
                Bucket=bucket, Key="copy", CopySource=f"{bucket}/red") == "AccessDenied"  # fmt: skip


def test_policies_of_users_see_the_tags_that_an_object_has(root, name, bucket):
    root.s3.put_object(Bucket=bucket, Key="secret", Body=b"", Tagging="secret=yes")
    secret = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}
    denied = root.user(name + "-denied", allow("s3:*"), deny("s3:GetObject", Condition=secret))
    allowed = root.user(name + "-allowed", allow("s3:GetObject", Condition=secret))
    for key, by_denied, by_allowed in (("secret", "AccessDenied", None), ("key", None, "AccessDenied")):
        assert code(denied.s3.get_object, Bucket=bucket, Key=key) == by_denied
        assert code(denied.s3.copy_object, Bucket=bucket, Key="copy", CopySource=f"{bucket}/{key}") == by_denied
        assert code(denied.s3.get_object_attributes, Bucket=bucket, Key=key, ObjectAttributes=["ETag"]) == by_denied
        assert code(allowed.s3.get_object, Bucket=bucket, Key=key) == by_allowed
