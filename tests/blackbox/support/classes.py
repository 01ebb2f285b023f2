"""Admin commands for the tests of storage classes, and objects that those tests read back."""

import json
import pathlib
import tempfile
from typing import Any

from support.commands import Commands
from support.stonecrop import Server, body

BUCKET = "data"


class Operator(Commands):
    """Runs client and admin commands against one node."""

    def __init__(self, node: Server, parent: pathlib.Path | None = None) -> None:
        super().__init__(pathlib.Path(tempfile.mkdtemp(prefix="operator", dir=parent or node.root)), node.endpoint)
        self.environment["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{node.admin_port}"

    def set_class(self, name: str, *flags: str, **options: Any) -> str:
        return self("admin", "class", "set", name, *flags, **options)

    def overview(self) -> Any:
        return json.loads(self("admin", "info", "--json"))

    def listing(self) -> Any:
        """The output of `class list`, which counts the sizes first."""
        return json.loads(self("admin", "class", "list", "--json"))

    def pools(self) -> dict[str, Any]:
        """The open pool of each defined class."""
        return {entry["name"]: entry["pool"] for entry in self.listing()["classes"]}

    def codes(self) -> list[str]:
        """The erasure codes of the open pools, followed by those of the closed pools."""
        listing = self.listing()
        return [pool["erasure"] for pool in [*(entry["pool"] for entry in listing["classes"]), *listing["closed_pools"]]]

    def disk_id(self, directory: pathlib.Path) -> str:
        [found] = [disk["id"] for disk in self.overview()["disks"] if disk["path"] == str(directory)]
        return str(found)


def put_objects(s3: Any, count: int, size: int) -> dict[str, bytes]:
    """Creates `BUCKET` with incompressible objects, and returns their contents by key."""
    s3.create_bucket(Bucket=BUCKET)
    objects = {f"object-{number}": body(size, number) for number in range(count)}
    for key, content in objects.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=content)
    return objects


def check_objects(s3: Any, objects: dict[str, bytes]) -> None:
    assert [key for key, content in objects.items() if s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() != content] == []
