"""A snapshot shows nobody an object that the bucket itself withholds from them."""

import pytest

from support.commands import Commands
from support.errors import code
from support.identities import Identity, allow, deny
from support.stonecrop import ACCESS_KEY, SECRET_KEY

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_a_snapshot_is_read_by_todays_rules(server, s3, bucket, tmp_path, versioning):
    if versioning:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": versioning})
    for key in ("open", "tagged"):
        s3.put_object(Bucket=bucket, Key=key)
    Commands(tmp_path, server.endpoint)("snapshot", "create", bucket, "--name", "monday")
    s3.put_object_tagging(Bucket=bucket, Key="tagged", Tagging={"TagSet": [{"Key": "class", "Value": "secret"}]})
    snapshot, root = f"{bucket}--at-monday", Identity(server, ACCESS_KEY, SECRET_KEY)
    by_tag = deny("s3:GetObjectVersion", Condition={"StringEquals": {"s3:ExistingObjectTag/class": "secret"}})
    for name, statements, readable in [
        ("all", [allow("s3:*")], ["open", "tagged"]),
        ("unlisted", [allow(["s3:Get*", "s3:PutObject"])], []),
        ("denied", [allow("s3:*"), deny("s3:GetObject")], []),
        ("by-tag", [allow("s3:*"), by_tag], ["open"]),
    ]:
        user = root.user(f"{bucket}-{name}", *statements).s3
        for key in ("open", "tagged"):
            expected = None if key in readable else "AccessDenied"
            assert code(user.get_object, Bucket=snapshot, Key=key) == expected, (name, key)
            assert code(user.copy_object, Bucket=bucket, Key="copy", CopySource=f"{snapshot}/{key}") == expected, (name, key)
