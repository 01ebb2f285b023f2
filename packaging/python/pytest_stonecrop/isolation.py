"""Keeps a test away from the AWS accounts and other stores that the developer's environment describes."""

import os
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import urlsplit

import pytest

from .errors import ForeignEndpointError


def replace_variables(patch: pytest.MonkeyPatch, variables: Mapping[str, str]) -> None:
    """Replaces all AWS variables, and exempts the server from proxies."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        patch.delenv(name)
    for name, value in variables.items():
        patch.setenv(name, value)
    exempt = os.environ.get("no_proxy") or os.environ.get("NO_PROXY")
    if exempt != "*":
        for name in ("no_proxy", "NO_PROXY"):
            patch.setenv(name, ",".join(filter(None, [exempt, urlsplit(variables["AWS_ENDPOINT_URL"]).hostname])))


def restrict_boto3(patch: pytest.MonkeyPatch, endpoint: str, allowed_hosts: Iterable[str]) -> None:
    """Refuses requests to other endpoints. A client that predates the test has already read the real credentials."""
    import boto3
    from botocore.httpsession import URLLib3Session

    allowed = {urlsplit(endpoint).netloc, *allowed_hosts}
    send = URLLib3Session.send

    def checked_send(session: Any, request: Any) -> Any:
        url = urlsplit(request.url)
        if url.netloc not in allowed and url.hostname not in allowed:
            raise ForeignEndpointError(
                f"refused a request to {url.netloc}, because the test server is {endpoint}: "
                "create the client during the test, or add the host to stonecrop_allowed_hosts"
            )
        return send(session, request)

    patch.setattr(URLLib3Session, "send", checked_send)
    # The default session caches its profile and credentials.
    patch.setattr(boto3, "DEFAULT_SESSION", None)
