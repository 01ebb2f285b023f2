"""The error code and the status of a failed boto3 call."""

import pytest
from botocore.exceptions import ClientError


def code_of(error):
    return error.value.response["Error"]["Code"]


def status_of(error):
    return error.value.response["ResponseMetadata"]["HTTPStatusCode"]


def error_response(call, /, *arguments, **parameters):
    """Returns the response to a call that must fail."""
    with pytest.raises(ClientError) as error:
        call(*arguments, **parameters)
    return error.value.response


def refused(call, /, *arguments, **parameters):
    """Returns the status and the error code of a call that must fail."""
    response = error_response(call, *arguments, **parameters)
    return response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Code"]


def code(call, /, *arguments, **parameters):
    """The error code that a call ends with; `None` when it succeeds."""
    try:
        call(*arguments, **parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None
