"""A pytest plugin that adds a size condition to the suite's transition rules.

The suite expects objects of a few bytes to move. Amazon and this server move objects under 128 KiB only if the rule has
such a condition. `-p no:small_objects` turns the plugin off.
"""

import botocore.handlers


def add_size_condition(params, **_):
    for rule in params["LifecycleConfiguration"]["Rules"]:
        if "Prefix" in rule and ("Transitions" in rule or "NoncurrentVersionTransitions" in rule):
            rule["Filter"] = {"And": {"Prefix": rule.pop("Prefix"), "ObjectSizeGreaterThan": 0}}


def pytest_configure():
    event = "provide-client-params.s3.PutBucketLifecycleConfiguration"
    botocore.handlers.BUILTIN_HANDLERS.append((event, add_size_condition))
