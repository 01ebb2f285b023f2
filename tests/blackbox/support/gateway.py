"""A programmable HTTP server in front of a Stonecrop. It imitates other stores and forward proxies."""

import collections
import contextlib
import http.client
import re
import select
import socket

from support.http_mock import Handler, Mock

Seen = collections.namedtuple("Seen", "method path headers")


def refusal(status, code, message="refused", more="", headers=()):
    document = f'<?xml version="1.0"?>\n<Error><Code>{code}</Code><Message>{message}</Message>{more}</Error>'
    return status, dict(headers), document.encode()


class Request(Handler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def forward(self):
        """Returns the status, the headers and the body with which the Stonecrop responds."""
        with contextlib.closing(http.client.HTTPConnection(*self.server.behind)) as behind:
            behind.request(self.command, re.sub("^http://[^/]*", "", self.path), self.body or None, dict(self.headers))
            response = behind.getresponse()
            return response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()

    def respond(self, status, headers, content):
        """With a `connection` header, the end of the connection delimits the body."""
        headers.pop("transfer-encoding", None)
        if self.command != "HEAD" and "connection" not in headers:
            headers["content-length"] = len(content)
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else content)

    def do_GET(self):
        self.server.seen.append(Seen(self.command, self.path, self.headers))
        if response := self.server.before_body(self):
            self.close_connection = True
            self.respond(*response)
        elif self.command == "CONNECT":
            self.tunnel()
        else:
            self.body = self.read()
            self.respond(*(self.server.rule(self) or self.forward()))

    do_PUT = do_POST = do_HEAD = do_DELETE = do_CONNECT = do_GET

    def tunnel(self):
        """Connects the client to the Stonecrop, whichever host it has asked for."""
        self.close_connection = True
        with socket.create_connection(self.server.behind) as behind:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {behind: self.connection, self.connection: behind}
            while data := (source := select.select(peers, [], [])[0][0]).recv(1 << 16):
                peers[source].sendall(data)


class Gateway(Mock):
    """`rule` and `before_body` take a request, and return a response or None to let it pass."""

    def __init__(self, server, tls=None):
        super().__init__(Request, tls, behind=server.address, seen=[], rule=lambda _: None, before_body=lambda _: None)
        self.endpoint = self.url

    def requests(self, method):
        return [seen for seen in self.seen if seen.method == method]
