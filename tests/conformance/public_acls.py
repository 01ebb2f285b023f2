"""A pytest plugin that removes the public access block of each bucket that the suite creates.

The suite expects public ACLs to take effect in a new bucket. At Amazon and this server, the owner must allow them first.
`-p no:public_acls` turns the plugin off.
"""

import contextlib
from typing import Any

import botocore.exceptions
import botocore.handlers


def wrap_creation(class_attributes: dict[str, Any], **_: object) -> None:
    create = class_attributes["create_bucket"]

    def create_bucket(client: Any, **arguments: Any) -> Any:
        response = create(client, **arguments)
        # Some tests create a bucket as a user who may do nothing else.
        with contextlib.suppress(botocore.exceptions.ClientError):
            client.delete_public_access_block(Bucket=arguments["Bucket"])
        return response

    class_attributes["create_bucket"] = create_bucket


def pytest_configure() -> None:
    botocore.handlers.BUILTIN_HANDLERS.append(("creating-client-class.s3", wrap_creation))
