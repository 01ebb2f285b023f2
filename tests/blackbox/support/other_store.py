"""A store without checksums, which can damage what it serves."""

import contextlib
import http.client

from support.http_mock import Handler, Mock


class OtherStore(Handler):
    """A proxy that hides checksums, as a store without them, and changes the first byte of an object on request."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        with contextlib.closing(http.client.HTTPConnection(*self.server.behind)) as behind:
            behind.request(self.command, self.path, headers=dict(self.headers))
            response = behind.getresponse()
            content = response.read()
        is_object = "etag" in response.headers
        if self.server.corrupts and is_object and content and self.headers.get("range", "bytes=0-").startswith("bytes=0-"):
            content = bytes([content[0] ^ 1]) + content[1:]
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if "checksum" not in name.lower():
                self.send_header(name, value)
        self.end_headers()
        with contextlib.suppress(ConnectionError):
            self.wfile.write(content)

    do_HEAD = do_GET


def other_store(server):
    """Runs the proxy in front of `server`. It damages objects while its attribute `corrupts` is true."""
    return Mock(OtherStore, behind=server.address, corrupts=False)
