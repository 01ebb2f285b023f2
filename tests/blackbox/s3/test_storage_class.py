"""The storage class that a bucket gives to objects that name none."""

from support.errors import code
from support.multipart import complete, upload


def default(s3, bucket, name):
    s3.put_bucket_default_storage_class(Bucket=bucket, DefaultStorageClassConfiguration={"DefaultStorageClass": name})


def test_new_objects_get_the_default_of_their_bucket(s3, bucket):
    def told():
        return s3.get_bucket_default_storage_class(Bucket=bucket)["DefaultStorageClassConfiguration"]["DefaultStorageClass"]

    def class_of(key):
        return s3.head_object(Bucket=bucket, Key=key).get("StorageClass", "STANDARD")

    s3.put_object(Bucket=bucket, Key="old", Body=b"old")
    assert told() == "STANDARD"
    default(s3, bucket, "INTELLIGENT_TIERING")
    assert told() == "INTELLIGENT_TIERING"
    s3.put_object(Bucket=bucket, Key="put", Body=b"new")
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/old")
    upload_id, done = upload(s3, bucket, "upload", {1: b"part"})
    complete(s3, bucket, "upload", upload_id, done)
    s3.put_object(Bucket=bucket, Key="named", Body=b"new", StorageClass="STANDARD")
    classes = {key: class_of(key) for key in ("old", "put", "copy", "upload", "named")}
    tiered = "INTELLIGENT_TIERING"
    assert classes == {"old": "STANDARD", "put": tiered, "copy": tiered, "upload": tiered, "named": "STANDARD"}
    assert code(default, s3, bucket, "GLACIER") == "MalformedXML"
    default(s3, bucket, "STANDARD")
    s3.put_object(Bucket=bucket, Key="put", Body=b"newer")
    assert class_of("put") == "STANDARD"
