"""What sessions hand on to the sessions that they begin, and second factors, which do not exist here."""

import pytest

from support.errors import code
from support.identities import allow, bucket as bucket, identities as identities, name as name, policy, root as root, trust

TAKE = ["sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"]


def tag(key, value):
    return {"Key": key, "Value": value}


@pytest.fixture
def chain(root, name, bucket):
    """A user who may take the first of two roles, which may take the second one; both may read the object that is called as the
    tag `key` of the session says."""
    user = root.user(name)
    taker, roles = user.sts.get_caller_identity()["Arn"], []
    for number in ("1", "2"):
        role = root.iam.create_role(RoleName=name + number, AssumeRolePolicyDocument=trust({"AWS": taker}, TAKE))["Role"]["Arn"]
        own = allow("s3:GetObject", f"arn:aws:s3:::{bucket}/${{aws:PrincipalTag/key}}")
        of_ann = allow("s3:ListBucket", Condition={"StringEquals": {"aws:SourceIdentity": "ann"}})
        root.iam.put_role_policy(RoleName=name + number, PolicyName="own", PolicyDocument=policy(own, of_ann))
        taker = role
        roles.append(role)
    return user, roles


def take(taker, role, **more):
    return taker.session(taker.sts.assume_role(RoleArn=role, RoleSessionName="session", **more)["Credentials"])


def test_transitive_tags_are_inherited_and_cannot_be_replaced(chain, bucket):
    user, (first, second) = chain
    wanted = {"Bucket": bucket, "Key": "key"}
    for transitive, expected in ((["Key"], None), ([], "AccessDenied")):
        session = take(user, first, Tags=[tag("key", "key"), tag("team", "red")], TransitiveTagKeys=transitive)
        assert code(session.s3.get_object, **wanted) is None
        assert code(take(session, second).s3.get_object, **wanted) == expected
    session = take(user, first, Tags=[tag("key", "other")], TransitiveTagKeys=["key"])
    again = {"RoleArn": second, "RoleSessionName": "session", "Tags": [tag("KEY", "key")]}
    assert code(session.sts.assume_role, **again) == "InvalidParameterValue"
    missing = {"RoleArn": first, "RoleSessionName": "session", "Tags": [tag("team", "red")], "TransitiveTagKeys": ["key"]}
    assert code(user.sts.assume_role, **missing) == "InvalidParameterValue"


def test_a_source_identity_stays_for_the_whole_chain(chain, bucket):
    user, (first, second) = chain
    session = take(user, first, SourceIdentity="ann")
    taken = session.sts.assume_role(RoleArn=second, RoleSessionName="session")
    assert taken["SourceIdentity"] == "ann"
    assert code(session.session(taken["Credentials"]).s3.list_objects_v2, Bucket=bucket) is None
    other = {"RoleArn": second, "RoleSessionName": "session", "SourceIdentity": "bob"}
    assert code(session.sts.assume_role, **other) == "ValidationError"
    assert code(take(user, first).sts.assume_role, **other) is None


def test_what_is_inherited_must_be_permitted_too(root, chain, name):
    user, (first, second) = chain
    root.iam.update_assume_role_policy(RoleName=name + "2", PolicyDocument=trust({"AWS": first}))
    wanted = {"RoleArn": second, "RoleSessionName": "session"}
    assert code(take(user, first).sts.assume_role, **wanted) is None
    assert code(take(user, first, SourceIdentity="ann").sts.assume_role, **wanted) == "AccessDenied"
    tagged = take(user, first, Tags=[tag("key", "key")], TransitiveTagKeys=["key"])
    assert code(tagged.sts.assume_role, **wanted) == "AccessDenied"


def test_roles_may_ask_for_a_source_identity(root, chain, name):
    user, (first, _) = chain
    own = user.sts.get_caller_identity()["Arn"]
    condition = {"StringEquals": {"sts:SourceIdentity": "ann"}}
    root.iam.update_assume_role_policy(RoleName=name + "1", PolicyDocument=trust({"AWS": own}, TAKE, Condition=condition))
    wanted = {"RoleArn": first, "RoleSessionName": "session"}
    assert code(user.sts.assume_role, **wanted) == "AccessDenied"
    assert code(user.sts.assume_role, **wanted, SourceIdentity="bob") == "AccessDenied"
    assert code(user.sts.assume_role, **wanted, SourceIdentity="ann") is None


def test_made_up_codes_of_second_factors_prove_nothing(root, chain, bucket):
    user, (first, _) = chain
    factor = {"SerialNumber": "arn:aws:iam::123456789012:mfa/ann", "TokenCode": "123456"}
    assert code(user.sts.get_session_token, **factor) == "AccessDenied"
    assert code(user.sts.assume_role, RoleArn=first, RoleSessionName="session", **factor) == "AccessDenied"
    shown = {"Bucket": bucket, "MFA": "arn:aws:iam::123456789012:mfa/ann 123456"}
    assert code(root.s3.delete_object, Key="key", **shown) == "AccessDenied"
    assert code(root.s3.delete_objects, Delete={"Objects": [{"Key": "key"}]}, **shown) == "AccessDenied"
    for versioning in ({"Status": "Enabled"}, {"Status": "Enabled", "MFADelete": "Enabled"}):
        assert code(root.s3.put_bucket_versioning, VersioningConfiguration=versioning, **shown) == "AccessDenied"
    assert "Status" not in root.s3.get_bucket_versioning(Bucket=bucket)
    assert root.s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"content"
