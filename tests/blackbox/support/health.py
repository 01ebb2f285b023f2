"""The health status of a server, and its warnings."""

import json

from support.stonecrop import admin, body, wait_until

SIZE = 30_000


def text(server, *words, code=0):
    done = admin(server.admin_port, *map(str, words))
    assert done.returncode == code, done
    return done.stdout.decode()


def info(server):
    return json.loads(text(server, "info", "--json"))


def state(server):
    return info(server)["verdict"]["state"]


def fill(server, count=24, size=SIZE):
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    for number in range(count):
        s3.put_object(Bucket="photos", Key=str(number), Body=body(size, number))
    return s3


def warnings(server):
    return info(server)["verdict"]["warnings"]


def wait_for_warning(server, *words):
    (warning,) = wait_until(lambda: warnings(server), what="a warning")
    assert all(word in warning for word in words), warning
    assert all(word in text(server, "info").splitlines()[0] for word in words)
    assert [server.health(kind) for kind in ("live", "ready", "cluster")] == [200] * 3
