"""The tables of members (`crates/api/s3/members`), and the service models that they are about."""

import dataclasses

import botocore.session

from support.stonecrop import ROOT

REQUEST = {"honoured", "refused", "harmless", "answered"}
ANSWER = {"given", "absent"}
# Below these a structure is walked: what is not there as a whole needs no rows for its parts.
OPEN = {"honoured", "given", "answered"}


@dataclasses.dataclass(frozen=True)
class Row:
    """What becomes of one member: `detail` is an error's code, or a reason."""

    verb: str
    detail: str = ""

    @property
    def side(self):
        return "request" if self.verb in REQUEST else "answer"


class Table:
    """The rows of one service, by block, side and member."""

    def __init__(self, text):
        self.rows, block = {}, None
        for line in text.splitlines():
            if not line or line.startswith("#"):
                continue
            if not line.startswith(" "):
                block = line
                assert block not in self.rows, f"two blocks {block}"
                self.rows[block] = {}
                continue
            verb, rest = line.split(maxsplit=1)
            names, _, detail = rest.partition(": ")
            row = Row(verb, detail)
            assert verb in REQUEST | ANSWER and bool(detail) == (verb not in OPEN), line
            for name in names.split(", "):
                assert (row.side, name) not in self.rows[block], f"two rows for {block} {name}"
                self.rows[block][row.side, name] = row

    @classmethod
    def read(cls, service):
        return cls((ROOT / "crates/api/s3/members" / f"{service}.txt").read_text())

    def find(self, block, side, member):
        """The row of a member, in its block or among those that mean the same everywhere."""
        for place in (block, "everywhere"):
            if (side, member) in self.rows.get(place, {}):
                return place, self.rows[place][side, member]
        return None, None

    def operation(self, name):
        """What is said of an operation as a whole; `None` where there is no row for it."""
        if name in self.rows:
            return Row("answered")
        rows = self.rows["operations"]
        found = (rows.get((side, own)) for own in (name, "others") for side in ("request", "answer"))
        return next(filter(None, found), None)


def model(service):
    return botocore.session.get_session().get_service_model(service)


def inside(shape):
    """The structure that a member holds, or that its elements are."""
    while shape.type_name in ("list", "map"):
        shape = shape.member if shape.type_name == "list" else shape.value
    return shape if shape.type_name == "structure" else None


def walk(table, model):
    """Each member of each operation that is answered: side, block, member, place of its row, row, and the way to it.

    A structure is shown once a side, the first time that it is met."""
    for name in model.operation_names:
        whole = table.operation(name)
        if whole is None or whole.verb != "answered":
            continue
        operation = model.operation_model(name)
        for side, shape in (("request", operation.input_shape), ("answer", operation.output_shape)):
            if shape is not None:
                yield from _walk(table, side, name, shape, (name,), ())


def _walk(table, side, block, shape, way, seen):
    for member, held in shape.members.items():
        place, row = table.find(block, side, member)
        yield side, block, member, place, row, (*way, member)
        below = inside(held)
        if below is not None and row is not None and row.verb in OPEN and below.name not in seen:
            yield from _walk(table, side, f"{{{below.name}}}", below, (*way, member), (*seen, below.name))

