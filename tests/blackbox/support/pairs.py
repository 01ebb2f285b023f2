"""Two sites that both take writes to a bucket."""

import pytest

from support.snapshots import call
from support.stonecrop import admin
from support.two_sites import add_site

ANY_WINS = "--last-writer-wins"


@pytest.fixture
def here(source, link):
    """The side that runs the passes, whose only site is `tokyo`."""
    add_site(source.run, "tokyo", link.endpoint)
    yield source
    link.mend()
    for bucket in source.s3.list_buckets()["Buckets"]:
        call(source.server, "POST", f"{bucket['Name']}?stonecrop-replication&site=tokyo&stop")
    source.run("site", "remove", "tokyo")


def pair(here, bucket, *flags):
    here.run("replicate", bucket, "tokyo", "--two-way", *flags)
    here.wait(bucket)
    return bucket


def set_quota(side, bucket, *flags):
    admin(side.server.admin_port, "bucket", "quota", bucket, *flags).check_returncode()


def set_expiration(side, bucket, status):
    rule = {"Status": status, "Filter": {}, "Expiration": {"Days": 2}}
    side.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
