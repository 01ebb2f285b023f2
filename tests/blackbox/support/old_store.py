"""The store that tests move away from: the MinIO that the variable MINIO names, else a second Stonecrop."""

import datetime
import os

from support.stonecrop import ACCESS_KEY, SECRET_KEY, Server, body

MINIO = os.environ.get("MINIO")
MIB = 1 << 20
# MinIO takes no key with `..` as a folder.
HOSTILE = ["red\x1b[31m", "\u202egpj.exe", "line\nbreak", "=1+1", "-rf", "a b+c%20&ü?#"] + ([] if MINIO else ["../outside"])


class Minio(Server):
    def command(self):
        return [MINIO, "server", "--quiet", "--address", self.host, *map(str, self.disks)]

    def health(self, _):
        # It calls itself ready before it is.
        return super().health("cluster")


def start(root):
    if not MINIO:
        return Server(root, flags=["--log", "warn"]).start()
    quiet = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "HOME": str(root), "MINIO_KMS_SECRET_KEY": f"key:{'A' * 43}="}
    return Minio(root, environment={"MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY} | quiet).start()


def fill_with_everything(s3, bucket):
    """A bucket with all that a version can have."""
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    for key in ["gone", "back", "back", *HOSTILE, "many/empty"]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"" if "empty" in key else key.encode())
    for key in ("gone", "back", "back"):
        s3.delete_object(Bucket=bucket, Key=key)
    for number in range(20):
        s3.put_object(Bucket=bucket, Key="many/versions" if number else "back", Body=body(100, number))
    until = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0) + datetime.timedelta(days=2)
    details = {"ContentType": "image/png", "CacheControl": "no-store", "Metadata": {"who": "ann"}, "Tagging": "a=b%20c&d=e"}
    details |= {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until, "ObjectLockLegalHoldStatus": "ON"}
    s3.put_object(Bucket=bucket, Key="detailed", Body=body(70_000), **details)
    s3.put_object(Bucket=bucket, Key="encrypted", Body=b"secret", ServerSideEncryption="AES256")
    upload = {"Bucket": bucket, "Key": "large"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **details)["UploadId"]
    parts = [{"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body(6 * MIB))["ETag"]} for number in (1, 2, 3)]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})


def seen(s3, bucket, key, **asked):
    """All that a client sees of an object, but the id of its version."""
    found = s3.get_object(Bucket=bucket, Key=key, **asked)
    names = "ETag LastModified ContentType ContentRange CacheControl ServerSideEncryption".split()
    names += ["ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus"]
    tags = {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}
    metadata = {name.lower(): value for name, value in found["Metadata"].items()}
    return {name: found.get(name) for name in names} | {"body": hash(found["Body"].read()), "tags": tags, "metadata": metadata}
