"""An HTTP server in the test's own process. Every imitation of another service is built on it."""

import http.server
import threading


class Handler(http.server.BaseHTTPRequestHandler):
    """A subclass defines `do_GET` and so on. `self.server` is the `Mock`."""

    def log_message(self, *_):
        pass

    def read(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def reply(self, status, body=b"", headers=None):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


class Mock(http.server.ThreadingHTTPServer):
    """Serves on a free loopback port until its `with` block ends. The items of `state` become attributes."""

    request_queue_size = 64

    def __init__(self, handler, tls=None, **state):
        super().__init__(("127.0.0.1", 0), handler)
        vars(self).update(state)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.host = f"127.0.0.1:{self.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.host}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
