"""Nothing is ignored in silence: every member of the service models has a row in `crates/api/s3/members`, and the server does what the
rows say."""

import copy
import datetime

import botocore
import pytest
from botocore.exceptions import ClientError

from support.member_identities import Identities, Sessions
from support.member_tour import tour
from support.member_world import LATER, MD5, UNSENDABLE, World
from support.members import Table, inside, model, walk
from support.raw_requests import sample
from support.stonecrop import Server, free_port

SERVICES = ["s3", "iam", "sts", "s3control"]
EARLIER = datetime.datetime(1990, 1, 1, tzinfo=datetime.timezone.utc)


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("members"), disks=2, flags=["--website-domain", "web.localhost", "--notify", f"hook=http://127.0.0.1:{free_port()}"]).start()
    yield World(server)
    server.stop()


def faults(table, model):
    """Members and operations without a row, and rows without a member."""
    used, missing = set(), [name for name in model.operation_names if table.operation(name) is None]
    for side, block, member, place, row, _ in walk(table, model):
        used.add((place, side, member))
        if row is None:
            missing.append(f"{block} {member} ({side})")
    rows = {(block, side, name) for block, rows in table.rows.items() for side, name in rows if block != "operations"}
    named = {name for _, name in table.rows["operations"]} - {"others"} | {block for block in table.rows if block[0].isupper()}
    return sorted(set(missing)), sorted(rows - used), sorted(named - set(model.operation_names))


@pytest.mark.parametrize("service", SERVICES)
def test_every_member_has_a_row_and_every_row_a_member(service):
    assert faults(Table.read(service), model(service)) == ([], [], [])


class Changed:
    """A model in which an operation has one member more."""

    def __init__(self, model, operation, side, member):
        self.model, self.changed, self.operation_names = model, operation, model.operation_names
        self.side, self.member = side, member

    def operation_model(self, name):
        found = self.model.operation_model(name)
        if name != self.changed:
            return found
        shape = copy.copy(getattr(found, self.side))
        shape.__dict__["members"] = {**shape.members, self.member: next(iter(shape.members.values()))}
        changed = copy.copy(found)
        changed.__dict__[self.side] = shape
        return changed


def test_a_new_member_and_a_lost_row_are_noticed():
    table, newest = Table.read("s3"), model("s3")
    for side, expected in (("input_shape", "request"), ("output_shape", "answer")):
        missing, _, _ = faults(table, Changed(newest, "PutObject", side, "Color"))
        assert missing == [f"PutObject Color ({expected})"]
    del table.rows["{DefaultRetention}"]["request", "DefaultEventHold"]
    del table.rows["GetBucketAcl"]
    missing, _, _ = faults(table, newest)
    assert missing == ["GetBucketAcl", "{DefaultRetention} DefaultEventHold (request)"]


# What a member must say for its meaning to show, where nonsense is ignored by the standard, or is as good as anything.
TELLING = {
    "Range": ["bytes=1-2"], "CopySourceRange": ["bytes=0-1"], "IfModifiedSince": [LATER], "IfUnmodifiedSince": [EARLIER], "IfNoneMatch": ["*"],
    "CopySourceIfModifiedSince": [LATER], "CopySourceIfUnmodifiedSince": [EARLIER], "CopySourceIfNoneMatch": ["*"], "CopySourceIfMatch": ["nonsense"],
    "SourceIfModifiedSince": [LATER], "SourceIfUnmodifiedSince": [EARLIER], "SourceIfNoneMatch": ["*"], "DestinationIfNoneMatch": ["*"],
    "ContentMD5": [MD5], "ChecksumMode": ["ENABLED"], "FetchOwner": [True], "EncodingType": ["nonsense"], "Quiet": [True],
    "Key": ["another"], "Delimiter": ["e"], "Prefix": ["k"], "Marker": ["z"], "StartAfter": ["z"], "KeyMarker": ["z"], "Tier": ["nonsense"],
    "ObjectLockEnabledForBucket": [True], "Expires": [LATER], "IfMatchInitiatedTime": [EARLIER], "ObjectLockRetainUntilDate": [EARLIER],
    "RetainUntilDate": [EARLIER], "IfMatchLastModifiedTime": [EARLIER], "LastModifiedTime": [EARLIER], "Metadata": [{"color": "red"}],
    "AnnotationPrefix": ["x"], "BucketRegion": ["elsewhere"], "ChecksumAlgorithm": ["SHA256"], "ClientToken": ["x" * 65], "SimplePrefix": [{}],
    "GlacierJobParameters": [{}], "InventoryTableConfiguration": [{}],
}  # fmt: skip
# What must stand beside a member for it to mean something.
BESIDE = {"BucketKeyEnabled": {"ServerSideEncryption": "aws:kms"}, "UploadIdMarker": {"KeyMarker": "a"}}
# Members whose meaning takes more than one request, or another sender, and the tests that show it.
SHOWN_ELSEWHERE = {
    "Bucket": "all of them",
    "Key": "all of them",
    "RequestPayer": "access.rs of the front door",
    "ExternalId": "test_identities.py",
    "AssumeRoleWithWebIdentity": "test_web_identity.py",
    "SelectObjectContent": "test_select.py, and the tests of crates/services/s3-select",
    "BypassGovernanceRetention": "test_object_lock.py",
    "OptionalObjectAttributes": "test_transitions.py",
}


def nonsense(shape):
    """Values that say nothing, or something else."""
    if shape.type_name == "timestamp":
        return [EARLIER, LATER]
    if shape.type_name in ("integer", "long"):
        return [-7, 12_345_678]
    if shape.type_name == "boolean":
        return [True, False]
    if shape.type_name == "blob":
        return [b"something else"]
    return ["nonsense"] if shape.type_name == "string" else [sample(shape)]


def changed(arguments, shape, way, value):
    """The same arguments, which are of `shape`, with another value at the end of `way`; without any if that is `None`."""
    place = arguments = copy.deepcopy(arguments)
    for step in way[:-1]:
        shape = shape.members[step]
        place = place.setdefault(step, sample(shape))
        place, shape = place[0] if isinstance(place, list) else place, inside(shape)
    if value is None:
        place.pop(way[-1], None)
    else:
        place[way[-1]] = value
    return arguments


def held(shape, way):
    """What a member holds."""
    for step in way:
        shape = (inside(shape) or shape).members[step]
    return shape


def shows(world, usual, shape, operation, way):
    """Whether a request of `shape` with another value of a member ends otherwise. What good ones end with is kept in `usual`."""
    beside = {name: value for name, value in BESIDE.get(way[-1], {}).items() if name in shape.members}
    good = lambda: {**world.good(operation), **beside}
    kind = (operation, *beside)
    if kind not in usual:
        usual[kind] = world.try_out(operation, good())
    for value in [*TELLING.get(way[-1], []), *nonsense(held(shape, way)), None]:
        if world.try_out(operation, changed(good(), shape, way, value)) not in (usual[kind], None):
            return True
    return False


def asked(service, verb):
    """The members of requests that have this verb, in operations that boto3 can ask for."""
    for side, _, member, _, row, (operation, *way) in walk(Table.read(service), model(service)):
        if side == "request" and row.verb == verb and operation not in OLD_SPELLINGS:
            yield operation, way, member, row


OLD_SPELLINGS = {"GetBucketLifecycle", "PutBucketLifecycle", "GetBucketNotification", "PutBucketNotification"}


@pytest.mark.nightly
@pytest.mark.parametrize("service, asker", [("s3", lambda world: world), ("iam", Identities), ("sts", Sessions)])
def test_what_is_honoured_makes_a_difference(world, service, asker):
    silent, usual, asker = [], {}, asker(world)
    for operation, way, member, _ in asked(service, "honoured"):
        shape = model(service).operation_model(operation).input_shape
        elsewhere = 1 == len(way) and member in SHOWN_ELSEWHERE or operation in SHOWN_ELSEWHERE
        if not elsewhere and not shows(asker, usual, shape, operation, way):
            silent.append(".".join([operation, *way]))
    assert not silent, "\n".join(silent)


def code(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    except UNSENDABLE:
        return "not sent"
    return None


def test_what_is_refused_is_refused(world):
    wrong = []
    for operation, way, member, row in asked("s3", "refused"):
        shape = model("s3").operation_model(operation).input_shape
        value = nonsense(held(shape, way))[0] if member not in FORBIDDEN else FORBIDDEN[member]
        found = code(world.call, operation=operation, **changed(world.good(operation), shape, way, value))
        if found != row.detail:
            wrong.append(f"{'.'.join([operation, *way])}: {found}, not {row.detail}")
    assert not wrong, "\n".join(wrong)


# What asks for something, where nonsense is refused as such.
FORBIDDEN = {"MFADelete": "Enabled", "ObjectLockEventHold": "ON", "EventHold": "ON"}


@pytest.mark.parametrize("service", SERVICES)
def test_operations_that_do_not_exist_here_say_so(world, service):
    table, client = Table.read(service), getattr(world, {"s3control": "control"}.get(service, service))
    wrong, tried = [], 0
    for name in client.meta.service_model.operation_names:
        whole, method = table.operation(name), getattr(client, botocore.xform_name(name), None)
        if whole.verb != "refused" or method is None:
            continue
        shape = client.meta.service_model.operation_model(name).input_shape
        arguments = sample(shape) if shape else {}
        if service == "s3":
            arguments |= {"Bucket": world.bucket} | ({"Key": "key"} if "Key" in shape.members else {})
        elif service == "s3control":
            arguments["AccountId"] = "123456789012"
        found = code(method, **arguments)
        tried += found != "not sent"
        if found not in (whole.detail, "not sent"):
            wrong.append(f"{name}: {found}, not {whole.detail}")
    assert not wrong, "\n".join(wrong)
    assert 2 < tried


# What takes another sender or an issuer of tokens, or comes as a stream of events.
GIVEN_ELSEWHERE = {"RequestCharged": "access.rs of the front door", "AssumeRoleWithWebIdentity": "test_web_identity.py", "SelectObjectContent": "test_select.py"}
# Only a metadata table that has failed has an error.
GIVEN_ELSEWHERE |= dict.fromkeys(["{ErrorDetails}", "{JournalTableConfigurationResult}.Error", "{InventoryTableConfigurationResult}.Error"], "test_tables_metadata.py")


def test_answers_have_what_is_given_and_nothing_that_is_absent(world):
    """Asks for everything that answers can have, in as many requests as that takes."""
    tour(world)
    missing, unexpected = [], []
    for service in SERVICES:
        table = Table.read(service)
        for side, block, member, _, row, (operation, *_) in walk(table, model(service)):
            if side != "answer" or operation in OLD_SPELLINGS or {operation, member, block, f"{block}.{member}"} & set(GIVEN_ELSEWHERE):
                continue
            seen = (service, block, member) in world.seen
            missing += [f"{service} {block}.{member}"] if row.verb == "given" and not seen else []
            unexpected += [f"{service} {block}.{member}"] if row.verb == "absent" and seen else []
    assert not unexpected, "\n".join(sorted(set(unexpected)))
    assert not missing, "\n".join(sorted(set(missing)))
