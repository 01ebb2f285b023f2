"""A webhook in the test's own process. It records notifications, audit events and spans."""

import json

import urllib3

from support.http_mock import Handler, Mock

HTTP = urllib3.PoolManager(retries=False)


class Recorder(Handler):
    def do_POST(self):
        body = self.read().decode()
        status = self.server.answer(body)
        self.server.posts.append((status, self.path, self.headers, body))
        self.reply(status, self.server.reply, {"Location": "/elsewhere"})


class PersistentRecorder(Recorder):
    protocol_version = "HTTP/1.1"


class Receiver(Mock):
    """`answer` returns the status for a request's body, and `reply` is the body of each response."""

    def __init__(self, handler=Recorder):
        super().__init__(handler, posts=[], answer=lambda body: 200, reply=b"")

    def messages(self, path):
        return [json.loads(body) for _, found, _, body in list(self.posts) if found == path]

    def taken(self):
        return [json.loads(line) for status, _, _, body in self.posts if status == 200 for line in body.splitlines()]

    def spans(self):
        return [span for export in self.taken() for span in export["resourceSpans"][0]["scopeSpans"][0]["spans"]]


def persistent_receiver():
    """Returns a receiver that keeps its connections open, and responds with 204."""
    receiver = Receiver(PersistentRecorder)
    receiver.answer = lambda body: 204
    return receiver
