"""Notification rules, and the events that a webhook receives."""

import itertools
from urllib.parse import unquote_plus

from support.admin_api import ask
from support.stonecrop import wait_until

HOOK, OTHER = "arn:stonecrop:sqs::hook:webhook", "arn:stonecrop:sqs::other:webhook"
CHANGES = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]
NAMES = (f"events-{number}" for number in itertools.count())


def rule(arn=HOOK, events=CHANGES, **filters):
    rules = [{"Name": name, "Value": value} for name, value in filters.items()]
    return {"QueueArn": arn, "Events": events} | ({"Filter": {"Key": {"FilterRules": rules}}} if rules else {})


def configure(s3, bucket, *rules):
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration={"QueueConfigurations": rules})


def new_bucket(server, *rules, **more):
    s3, bucket = server.client(signature_version="s3v4"), next(NAMES)
    s3.create_bucket(Bucket=bucket, **more)
    configure(s3, bucket, *rules)
    return s3, bucket


def status(server):
    return {target["name"].split(":")[0]: target for target in ask(server, "GET", "/admin/v2/notify")[1]["targets"]}


def drain(server):
    wait_until(lambda: not any(target["waiting"] for target in status(server).values()), what="empty queues")


def records(receiver, bucket):
    """Each once, by sequencer."""
    found = [record for message in receiver.taken() for record in message.get("Records", []) if record["s3"]["bucket"]["name"] == bucket]
    return [record for _, record in sorted({record["s3"]["object"]["sequencer"]: record for record in found}.items())]


def told(receiver, bucket):
    return [f"{record['eventName']} {unquote_plus(record['s3']['object']['key'])}" for record in records(receiver, bucket)]
