"""Objects with a retention."""

import datetime


LOCKED = (403, "AccessDenied")


def later(**span):
    """A moment of whole seconds."""
    return (datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(**span)).replace(microsecond=0)


def put(s3, bucket, key="key", **lock):
    return s3.put_object(Bucket=bucket, Key=key, Body=b"content", **lock)["VersionId"]
