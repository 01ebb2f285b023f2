"""A provisioning plan, and the check of its result."""

import boto3

from support.errors import code
from support.stonecrop import REGION, s3_client

SECRET = "anns-secret-key"
YAML = f"""
policies:
  - name: photographers
    policy:
      Version: 2012-10-17
      Statement:
        - {{Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]}}
groups:
  - name: editors
    policies: [photographers]
users:
  - name: ann
    keys:
      - access_key: ANNSACCESSKEY000
        secret_key: {SECRET}
    groups: [editors]
buckets:
  - archive:locked
  - name: photos
    versioning: true
    quota: 10GiB
    access: download
    tags: {{team: web}}
    encryption: AES256
    lifecycle:
      Rules:
        - {{ID: old, Status: Enabled, Filter: {{Prefix: tmp/}}, Expiration: {{Days: 30}}}}
    cors:
      CORSRules:
        - {{AllowedMethods: [GET], AllowedOrigins: ["https://example.com"], MaxAgeSeconds: 60}}
"""


def names(client):
    return [bucket["Name"] for bucket in client.list_buckets()["Buckets"]]


def iam_client(server):
    keys = {"aws_access_key_id": "root", "aws_secret_access_key": "rootsecret"}
    return boto3.client("iam", endpoint_url=server.endpoint, region_name=REGION, **keys)


def check_everything(server):
    """All that the file asks for is there."""
    root, ann = server.client(), s3_client(server.endpoint, "ANNSACCESSKEY000", SECRET)
    assert names(root) == ["archive", "photos"]
    ann.put_object(Bucket="photos", Key="a", Body=b"a")
    assert code(ann.put_object, Bucket="archive", Key="a", Body=b"a") == "AccessDenied"
    assert root.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"
    assert root.get_object_lock_configuration(Bucket="archive")["ObjectLockConfiguration"]["ObjectLockEnabled"] == "Enabled"
    assert root.get_bucket_tagging(Bucket="photos")["TagSet"] == [{"Key": "team", "Value": "web"}]
    assert root.get_bucket_lifecycle_configuration(Bucket="photos")["Rules"][0]["Expiration"] == {"Days": 30}
    assert root.get_bucket_cors(Bucket="photos")["CORSRules"][0]["MaxAgeSeconds"] == 60
    assert root.get_bucket_policy_status(Bucket="photos")["PolicyStatus"]["IsPublic"]
    assert root.head_object(Bucket="photos", Key="a")["ServerSideEncryption"] == "AES256"
