"""Dates in the near future that a slow machine cannot miss."""

import datetime

from botocore.exceptions import ClientError

LEAD_SECONDS = (3, 12, 48, 192)


def now():
    return datetime.datetime.now(datetime.timezone.utc)


def with_near_date(request):
    """Calls `request(date)` with a date a few seconds ahead, and returns the date and the result.

    The server refuses a date that has passed. In that case the request is repeated with a later date.
    """
    for seconds in LEAD_SECONDS:
        date = now().replace(microsecond=0) + datetime.timedelta(seconds=seconds)
        try:
            return date, request(date)
        except ClientError:
            if now() < date or seconds == LEAD_SECONDS[-1]:
                raise
