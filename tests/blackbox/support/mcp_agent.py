"""A client of `stonecrop mcp` that sends raw messages."""

import json

from support.stonecrop import SECRET_KEY

VERSION = "io.modelcontextprotocol/protocolVersion"
META = {VERSION: "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}


def request(identifier, method, **params):
    return {"jsonrpc": "2.0", "id": identifier, "method": method, "params": params}


class Agent:
    """A client that sends raw messages. At its end, the server must exit without further output."""

    def __init__(self, run, *flags, **variables):
        self.process = run.start("mcp", *flags, **variables)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        output, log = self.process.communicate(timeout=60)
        self.log = log.decode()
        assert failure or (self.process.returncode, output) == (0, b""), self.log

    def send(self, message):
        self.process.stdin.write(json.dumps(message).encode() + b"\n")
        self.process.stdin.flush()

    def ask(self, message):
        self.send(message)
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        return json.loads(line)

    def text(self, tool, arguments, is_error):
        result = self.ask(request(1, "tools/call", name=tool, arguments=arguments, _meta=META))["result"]
        text = result["content"][0]["text"]
        assert result["isError"] == is_error and len(text.encode()) <= 64 << 10 and SECRET_KEY not in text, (arguments, text)
        return text

    def __call__(self, tool, **arguments):
        return json.loads(self.text(tool, arguments, False))

    def error(self, tool, **arguments):
        return self.text(tool, arguments, True)

    def pages(self, tool, **arguments):
        pages = [self(tool, **arguments)]
        while pages[-1]["truncated"]:
            pages.append(self(tool, **arguments | pages[-1]["next"]))
            assert pages[-1].get("next") != pages[-2]["next"]
        return pages

    def all(self, field, tool, **arguments):
        return [item for page in self.pages(tool, **arguments) for item in page[field]]
