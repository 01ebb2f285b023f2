"""What AWS tells and tools wait for: versions, dates at which rules end things, digests, ranges, and what Terraform asks."""

import base64
import hashlib

from support.errors import code
from support.forms import HTTP, send, signer
from support.identities import allow, identities as identities, name as name, policy, root as root, trust

WRONG = base64.b64encode(bytes(16)).decode()
EXPIRY = {"Rules": [{"ID": "red", "Status": "Enabled", "Filter": {"Tag": {"Key": "color", "Value": "red"}}, "Expiration": {"Days": 3}}]}


def test_wrong_digests_are_noticed_wherever_they_are_sent(server, s3, bucket):
    parts = {"Bucket": bucket, "Key": "parts"}
    parts["UploadId"] = s3.create_multipart_upload(**parts)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**parts, PartNumber=1, Body=b"part")["ETag"]}

    def with_digest(params, **_):
        params["headers"]["Content-MD5"] = WRONG

    s3.meta.events.register("before-call.s3.CompleteMultipartUpload", with_digest)
    s3.meta.events.register("before-call.s3.CreateBucket", with_digest)
    assert code(s3.complete_multipart_upload, **parts, MultipartUpload={"Parts": [part]}) == "BadDigest"
    assert code(s3.create_bucket, Bucket=f"{bucket}-new") == "BadDigest"
    versioning = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Enabled"}}
    assert code(s3.put_bucket_versioning, **versioning, ContentMD5=WRONG) == "BadDigest"
    s3.put_bucket_versioning(**versioning)
    for digest, status in ((WRONG, 400), (base64.b64encode(hashlib.md5(b"content").digest()).decode(), 204)):
        form = signer(server).generate_presigned_post(bucket, "form", {"Content-MD5": digest}, [{"Content-MD5": digest}])
        assert send(form["url"], form["fields"]).status == status
    assert [item["Key"] for item in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["form"]


def test_the_name_of_the_file_counts_in_every_field_of_a_form(server, s3, bucket):
    fields = {"x-amz-meta-name": "${filename}", "Content-Disposition": 'attachment; filename="${filename}"'}
    conditions = [["starts-with", "$x-amz-meta-name", ""], ["starts-with", "$Content-Disposition", ""]]
    form = signer(server).generate_presigned_post(bucket, "up/${filename}", fields, conditions)
    assert send(form["url"], form["fields"], name="me.jpg").status == 204
    stored = s3.head_object(Bucket=bucket, Key="up/me.jpg")
    assert (stored["Metadata"], stored["ContentDisposition"]) == ({"name": "me.jpg"}, 'attachment; filename="me.jpg"')


def test_a_copy_has_a_redirect_of_its_own_or_none(s3, bucket):
    s3.put_object(Bucket=bucket, Key="old", Body=b"", WebsiteRedirectLocation="/from", CacheControl="no-cache")
    copy = {"Bucket": bucket, "CopySource": f"{bucket}/old"}
    s3.copy_object(**copy, Key="plain")
    s3.copy_object(**copy, Key="moved", WebsiteRedirectLocation="/to")
    s3.copy_object(**copy, Key="old", WebsiteRedirectLocation="/again")
    found = {key: s3.head_object(Bucket=bucket, Key=key) for key in ("plain", "moved", "old")}
    assert {key: head.get("WebsiteRedirectLocation") for key, head in found.items()} == {"plain": None, "moved": "/to", "old": "/again"}
    assert {head["CacheControl"] for head in found.values()} == {"no-cache"}


def test_if_range_is_strong_and_exact(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"0123456789")
    head = s3.head_object(Bucket=bucket, Key="key")["ResponseMetadata"]["HTTPHeaders"]
    link = signer(server).generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "key"})
    late = "Fri, 31 Dec 2060 23:59:59 GMT"
    for value, status in [(head["etag"], 206), (f"W/{head['etag']}", 200), ("*", 200), ('"another"', 200), (head["last-modified"], 206), (late, 200)]:
        for more in ({}, {"If-Match": head["etag"]}):
            answer = HTTP.request("GET", link, headers={"Range": "bytes=2-4", "If-Range": value, **more})
            assert (answer.status, answer.data) == (status, b"234" if status == 206 else b"0123456789"), value
    outside = {"Range": "bytes=50-60"}
    assert HTTP.request("GET", link, headers={**outside, "If-Range": head["etag"]}).status == 416
    assert HTTP.request("GET", link, headers={**outside, "If-Range": '"another"'}).status == 200


def test_versions_are_told_where_tags_are_changed(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="key", Body=b"")["VersionId"]
    named, tags = {"Bucket": bucket, "Key": "key"}, {"TagSet": [{"Key": "a", "Value": "b"}]}
    assert s3.put_object_tagging(**named, Tagging=tags)["VersionId"] == version
    assert s3.get_object_tagging(**named)["VersionId"] == version
    assert s3.delete_object_tagging(**named, VersionId=version)["VersionId"] == version


def test_what_rules_end_is_told_of_copies_and_uploads_too(s3, bucket):
    rules = {"Rules": [*EXPIRY["Rules"], {"ID": "stale", "Status": "Enabled", "Prefix": "", "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}}]}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=rules)
    s3.put_object(Bucket=bucket, Key="key", Body=b"", Tagging="color=red")
    assert 'rule-id="red"' in s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/key")["Expiration"]
    plain = s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/key", TaggingDirective="REPLACE")
    assert "Expiration" not in plain
    parts = {"Bucket": bucket, "Key": "parts"}
    parts["UploadId"] = s3.create_multipart_upload(**parts, Tagging="color=red")["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**parts, PartNumber=1, Body=b"part")["ETag"]}
    assert s3.list_parts(**parts)["AbortRuleId"] == "stale"
    assert 'rule-id="red"' in s3.complete_multipart_upload(**parts, MultipartUpload={"Parts": [part]})["Expiration"]


def test_terraform_is_told_what_it_has_set(s3, bucket):
    """It waits for three minutes until the answer repeats how small objects are treated."""
    set_rules = {"Bucket": bucket, "LifecycleConfiguration": EXPIRY}
    for wanted in ("varies_by_storage_class", "all_storage_classes_128K"):
        assert s3.put_bucket_lifecycle_configuration(**set_rules, TransitionDefaultMinimumObjectSize=wanted)["TransitionDefaultMinimumObjectSize"] == wanted
        found = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
        assert (found["TransitionDefaultMinimumObjectSize"], found["Rules"]) == (wanted, EXPIRY["Rules"])
    assert code(s3.put_bucket_lifecycle_configuration, **set_rules, TransitionDefaultMinimumObjectSize="some") == "InvalidArgument"


def test_configurations_with_ids_are_missing_by_their_ids(s3, bucket):
    for kind in ("analytics", "intelligent_tiering", "inventory", "metrics"):
        assert code(getattr(s3, f"get_bucket_{kind}_configuration"), Bucket=bucket, Id="one") == "NoSuchConfiguration"
        assert getattr(s3, f"list_bucket_{kind}_configurations")(Bucket=bucket)["IsTruncated"] is False


def test_a_list_stands_in_the_headers_or_in_the_body(s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"")
    document = {member: value for member, value in s3.get_bucket_acl(Bucket=bucket).items() if member != "ResponseMetadata"}
    assert code(s3.put_bucket_acl, Bucket=bucket, ACL="private", AccessControlPolicy=document) == "UnexpectedContent"
    assert code(s3.put_object_acl, Bucket=bucket, Key="key", ACL="private", AccessControlPolicy=document) == "UnexpectedContent"
    s3.put_bucket_acl(Bucket=bucket, ACL="private")


def test_terraform_deletes_users_and_roles(root, name):
    """It asks for all that could be left of them, and empties descriptions."""
    iam = root.iam
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust({"AWS": "*"}), Description="text")
    iam.update_role(RoleName=name)
    assert iam.get_role(RoleName=name)["Role"]["Description"] == "text"
    iam.update_role(RoleName=name, Description="")
    assert not iam.get_role(RoleName=name)["Role"].get("Description")
    iam.update_role_description(RoleName=name, Description="more")
    assert not iam.update_role_description(RoleName=name, Description="")["Role"].get("Description")
    assert iam.list_instance_profiles_for_role(RoleName=name)["InstanceProfiles"] == []
    assert code(iam.list_instance_profiles_for_role, RoleName=f"{name}-x") == "NoSuchEntity"
    iam.delete_role(RoleName=name)
    iam.create_user(UserName=name)
    for left in ("mfa_devices", "ssh_public_keys", "signing_certificates", "service_specific_credentials"):
        assert getattr(iam, f"list_{left}")(UserName=name)["ResponseMetadata"]["HTTPStatusCode"] == 200
    assert iam.list_virtual_mfa_devices()["VirtualMFADevices"] == []
    assert code(iam.delete_login_profile, UserName=name) == "NoSuchEntity"
    iam.delete_user(UserName=name)


def test_filters_of_lists_of_policies_count(root, name):
    iam = root.iam
    arns = {kind: iam.create_policy(PolicyName=f"{name}-{kind}", PolicyDocument=policy(allow("s3:*")))["Policy"]["Arn"] for kind in ("used", "bound", "idle")}
    iam.create_user(UserName=name, Path="/team/", PermissionsBoundary=arns["bound"])
    iam.create_group(GroupName=name)
    for arn in (arns["used"], "arn:aws:iam::aws:policy/IAMFullAccess"):
        iam.attach_user_policy(UserName=name, PolicyArn=arn)
        iam.attach_group_policy(GroupName=name, PolicyArn=arn)

    def listed(**filters):
        return {found["Arn"] for found in iam.list_policies(MaxItems=1000, **filters)["Policies"]} & {*arns.values(), "arn:aws:iam::aws:policy/IAMFullAccess"}

    assert listed(OnlyAttached=True) == {arns["used"], "arn:aws:iam::aws:policy/IAMFullAccess"}
    assert listed(Scope="Local", PolicyUsageFilter="PermissionsBoundary") == {arns["bound"]}
    assert listed(Scope="Local", PolicyUsageFilter="PermissionsPolicy") == {arns["used"]}

    def users(arn, **filters):
        found = iam.list_entities_for_policy(PolicyArn=arn, **filters)
        return len(found["PolicyUsers"]), len(found["PolicyGroups"]), found["IsTruncated"]

    assert users(arns["used"]) == (1, 1, False)
    assert users(arns["used"], EntityFilter="Group") == (0, 1, False)
    assert users(arns["used"], PathPrefix="/team/") == (1, 0, False)
    assert users(arns["used"], MaxItems=1) == (0, 1, True)
    assert users(arns["used"], PolicyUsageFilter="PermissionsBoundary") == (0, 0, False)
    assert users(arns["bound"]) == users(arns["bound"], PolicyUsageFilter="PermissionsBoundary") == (1, 0, False)
    iam.tag_user(UserName=name, Tags=[{"Key": key, "Value": ""} for key in "abc"])
    first = iam.list_user_tags(UserName=name, MaxItems=2)
    assert [tag["Key"] for page in (first, iam.list_user_tags(UserName=name, Marker=first["Marker"])) for tag in page["Tags"]] == ["a", "b", "c"]
