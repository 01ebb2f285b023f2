"""Runs `stonecrop admin probe` in the background."""

import json
import re
import subprocess
import urllib.request

from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary, wait_until


class Probe:
    """Probes the S3 addresses `urls` while it is entered, and writes its events to the file `log`."""

    def __init__(self, log, urls, interval="10ms", timeout="30s", keys=(ACCESS_KEY, SECRET_KEY)):
        self.log = log
        flags = ["--s3", ",".join(urls), "--interval", interval, "--timeout", timeout, "--metrics-address", "127.0.0.1:0"]
        environment = {"HOME": str(log.parent), "AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1]}
        with log.open("w") as output:
            self.process = subprocess.Popen([binary(), "admin", "probe", "--json", *flags], env=environment, stdout=output, stderr=output)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def events(self, kind):
        lines = self.log.read_text().split("\n")[:-1]
        return [event for event in (json.loads(line) for line in lines if line.startswith('{"')) if event.get("event") == kind]

    def page(self):
        wait_until(lambda: self.events("started") or self.process.poll() is not None, what="the start of the probe")
        assert self.process.poll() is None, f"the probe has exited: {self.log.read_text()[-1000:]}"
        with urllib.request.urlopen(self.events("started")[0]["metrics"], timeout=30) as response:
            return response.read().decode()

    def values(self, name, *labels):
        """Returns the values of the series that have all these label values."""
        series = re.findall(rf"^stonecrop_probe_{name}{{(.*)}} (\S+)$", self.page(), re.MULTILINE)
        return [float(value) for present, value in series if all(f'"{label}"' in present for label in labels)]

    def advance(self, rounds=3):
        """Waits until each workload has completed this many further rounds."""
        goals = [count + rounds for count in self.values("rounds_total")]
        wait_until(lambda: all(map(float.__le__, goals, self.values("rounds_total"))), what="the progress of the probe")

    def stop(self):
        """Returns the summary, and checks that the exit code agrees with it."""
        self.process.terminate()
        code = self.process.wait(120)
        summaries = self.events("summary")
        assert summaries and code == (summaries[0]["result"] != "passed"), f"the probe exited with {code}: {self.log.read_text()[-1000:]}"
        return summaries[0]
