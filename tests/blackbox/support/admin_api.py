"""Requests to the admin API, and denials of its actions."""

import json

from support.forgery import HTTP, request
from support.operators import allow


def ask(server, method, path, body=b"", mode="signed", location="header", tampered=None):
    """The status of an answer, and its JSON if it has any."""
    sent = body if isinstance(body, bytes) else json.dumps(body).encode()
    url, headers, wire = request(server, method, path, sent, mode, location, port=server.admin_port)
    answer = HTTP.request(method, url, headers=headers, body=wire if tampered is None else tampered)
    return answer.status, json.loads(answer.data) if answer.data.startswith(b"{") else answer.data.decode()


def deny(action, resource="*", **more):
    return allow(action, Effect="Deny", Resource=resource, **more)
