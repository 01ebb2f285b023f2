"""webhook.py PORT FILE: a webhook in a process of its own, which writes each body as a line before it confirms it."""

import http.server
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        with open(sys.argv[2], "ab", buffering=0) as journal:
            journal.write(b"\n" + self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    with http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler) as server:
        server.socket.listen(64)
        server.serve_forever()
