"""The exceptions of the plugin."""


class StonecropError(Exception):
    """The test server could not start, or failed a request of the plugin."""


class ForeignEndpointError(StonecropError):
    """A boto3 client tried to reach another endpoint than the test server."""
