"""The status of a server's background jobs."""

import json
import os
import subprocess

from support.stonecrop import ACCESS_KEY, SECRET_KEY, binary


def job(server, name):
    """Returns the entry of the job in `stonecrop admin jobs`. The server's certificate is not verified."""
    url = f"{server.endpoint.partition(':')[0]}://127.0.0.1:{server.admin_port}"
    own = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "STONECROP_ADMIN_URL": url}
    done = subprocess.run([binary(), "admin", "jobs", "--json", "--insecure"], env=os.environ | own, capture_output=True, timeout=60)
    assert done.stdout, done.stderr
    return next(job for job in json.loads(done.stdout)["jobs"] if job["name"] == name)
