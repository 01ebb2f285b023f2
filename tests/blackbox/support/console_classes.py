"""Objects and storage classes that the console's tests prepare."""

import json

from support.stonecrop import admin, body, wait_until

OBJECTS = {str(number): body(200_000, number) for number in range(4)}


def classes(server):
    return json.loads(admin(server.admin_port, "class", "list", "--json").stdout)


def pools(server):
    return {one["name"]: one["pool"] for one in classes(server)["classes"]}


def wait_for_rewrite(server):
    wait_until(lambda: classes(server)["rewrite"]["finished"], what="the rewrite")


def fill(server, **options):
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    for key, content in OBJECTS.items():
        s3.put_object(Bucket="kept", Key=key, Body=content, **options)


def contents(server):
    s3 = server.client()
    return {key: s3.get_object(Bucket="kept", Key=key)["Body"].read() for key in OBJECTS}
