"""Good calls for each operation of IAM and STS, each about somebody new, and what can be seen of what they did."""

import itertools
import json
import re

import botocore
from botocore.exceptions import ClientError

from support.member_world import UNSENDABLE


ALL = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]})
SOME = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]})
TAGS = [{"Key": "a", "Value": "b"}]
MANAGED = "arn:aws:iam::aws:policy/ReadOnlyAccess"
# Names, ids, dates and secrets, which differ each time.
VOLATILE = re.compile(r"one-\d+|\b[A-Z0-9]{20}\b|datetime\.datetime\([^)]*\)|'(SecretAccessKey|SessionToken)': '[^']*'")
LOOKS = {
    "UserName": ("GetUser", "ListAccessKeys", "ListGroupsForUser", "ListUserPolicies", "ListAttachedUserPolicies", "ListUserTags"),
    "RoleName": ("GetRole", "ListRolePolicies", "ListAttachedRolePolicies", "ListRoleTags"),
    "GroupName": ("GetGroup", "ListGroupPolicies", "ListAttachedGroupPolicies"),
    "PolicyArn": ("GetPolicy", "ListPolicyVersions", "ListEntitiesForPolicy"),
    "OpenIDConnectProviderArn": ("GetOpenIDConnectProvider",),
}


class Identities:
    def __init__(self, world):
        self.world, self.iam, self.sts, self.names = world, world.iam, world.sts, itertools.count(1)
        self.account = self.sts.get_caller_identity()["Account"]

    def trust(self, taker="*"):
        actions = ["sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"]
        return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": taker}, "Action": actions}]})

    def make(self, member):
        """Something new that a member can name, with something of all that it can have."""
        name = f"one-{next(self.names)}"
        if member == "OpenIDConnectProviderArn":
            return self.iam.create_open_id_connect_provider(Url=f"https://{name}.example.com", ClientIDList=["app", "web"], ThumbprintList=["a" * 40])[member]
        if member == "PolicyArn":
            arn = self.iam.create_policy(PolicyName=name, PolicyDocument=ALL)["Policy"]["Arn"]
            self.iam.create_policy_version(PolicyArn=arn, PolicyDocument=SOME)
            return arn
        kind = member.removesuffix("Name").lower()
        more = {"AssumeRolePolicyDocument": self.trust()} if kind == "role" else {}
        more |= {} if kind == "group" else {"Tags": [*TAGS, {"Key": "c", "Value": "d"}], "PermissionsBoundary": MANAGED}
        getattr(self.iam, f"create_{kind}")(**{member: name}, **more)
        for policy in ("own", "second"):
            getattr(self.iam, f"put_{kind}_policy")(**{member: name}, PolicyName=policy, PolicyDocument=ALL)
        for policy in (MANAGED, "arn:aws:iam::aws:policy/AmazonS3FullAccess"):
            getattr(self.iam, f"attach_{kind}_policy")(**{member: name}, PolicyArn=policy)
        return name

    def good(self, operation):
        """The arguments of a call that succeeds."""
        shape = self.iam.meta.service_model.operation_model(operation).input_shape
        members = shape.members if shape else {}
        creates = operation.startswith("Create") and operation.removeprefix("Create")
        arguments = {}
        for member in LOOKS:
            if member in members and member != f"{creates}Name":
                arguments[member] = self.make(member)
        known = {
            "PolicyDocument": SOME, "AssumeRolePolicyDocument": self.trust(), "PolicyName": "own", "TagKeys": ["a"], "Url": f"https://one-{next(self.names)}.example.com",
            "ClientID": "app", "ThumbprintList": ["b" * 40], "Status": "Inactive", "VersionId": "v2", "Tags": TAGS, "Description": "text", "PermissionsBoundary": MANAGED,
        }  # fmt: skip
        arguments |= {name: value for name, value in known.items() if name in members and name not in arguments}
        if creates in ("User", "Role", "Group", "Policy"):
            arguments[f"{creates}Name"] = f"one-{next(self.names)}"
        if "AccessKeyId" in members:
            arguments["AccessKeyId"] = self.iam.create_access_key(UserName=arguments.get("UserName") or self.make("UserName"))["AccessKey"]["AccessKeyId"]
        if operation.startswith("Detach"):
            arguments["PolicyArn"] = MANAGED
        if operation == "RemoveUserFromGroup":
            self.iam.add_user_to_group(**arguments)
        if operation in ("DeleteUser", "DeleteGroup", "DeleteRole"):
            self.empty(operation.removeprefix("Delete").lower(), arguments)
        if operation == "DeletePolicy":
            self.iam.delete_policy_version(**arguments, VersionId="v2")
        if operation == "ListEntitiesForPolicy":
            self.iam.attach_role_policy(RoleName=self.make("RoleName"), PolicyArn=arguments["PolicyArn"])
            self.iam.put_user_permissions_boundary(UserName=self.make("UserName"), PermissionsBoundary=arguments["PolicyArn"])
        if operation == "ListGroupsForUser":
            for _ in range(2):
                self.iam.add_user_to_group(**arguments, GroupName=self.make("GroupName"))
        if operation == "ListAccessKeys":
            self.iam.create_access_key(**arguments)
            self.iam.create_access_key(**arguments)
        if operation == "GetGroup":
            for _ in range(2):
                self.iam.add_user_to_group(**arguments, UserName=self.make("UserName"))
        return arguments

    def empty(self, kind, named):
        for policy in ("own", "second"):
            getattr(self.iam, f"delete_{kind}_policy")(**named, PolicyName=policy)
        for policy in (MANAGED, "arn:aws:iam::aws:policy/AmazonS3FullAccess"):
            getattr(self.iam, f"detach_{kind}_policy")(**named, PolicyArn=policy)

    def call(self, operation, **arguments):
        return getattr(self.iam, botocore.xform_name(operation))(**arguments)

    def try_out(self, operation, arguments):
        """What a call is answered, and what can be seen afterwards; `None` if boto3 cannot send it."""
        try:
            seen = [self.call(operation, **arguments)]
        except ClientError as error:
            return error.response["Error"]["Code"]
        except UNSENDABLE:
            return None
        arguments = {**seen[0], **arguments}
        for member, looks in LOOKS.items():
            for look in looks if member in arguments else ():
                try:
                    seen.append(self.call(look, **{member: arguments[member]}))
                except ClientError as error:
                    seen.append(error.response["Error"]["Code"])
        for answer in seen:
            if isinstance(answer, dict):
                del answer["ResponseMetadata"]
        return VOLATILE.sub("", repr(seen))


class Sessions(Identities):
    """The same of STS: a user takes a role."""

    def __init__(self, world):
        super().__init__(world)
        self.user = self.make("UserName")
        key = self.iam.create_access_key(UserName=self.user)["AccessKey"]
        self.sts = world.client("sts", key["AccessKeyId"], key["SecretAccessKey"])
        taker = f"arn:aws:iam::{self.account}:user/{self.user}"
        self.role = self.iam.create_role(RoleName=f"{self.user}-role", AssumeRolePolicyDocument=self.trust(taker))["Role"]["Arn"]

    def good(self, operation):
        return {"RoleArn": self.role, "RoleSessionName": "session"} if operation == "AssumeRole" else {}

    def try_out(self, operation, arguments):
        try:
            answer = getattr(self.sts, botocore.xform_name(operation))(**arguments)
        except ClientError as error:
            return error.response["Error"]["Code"]
        except UNSENDABLE:
            return None
        return len(answer["Credentials"]["SessionToken"]) if operation == "AssumeRole" else VOLATILE.sub("", repr(answer["Credentials"]))
