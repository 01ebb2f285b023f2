"""A pytest plugin that gives each test its own forks of seeded S3 buckets.

pytest loads this package in every run, so it imports boto3 only when a test uses a fixture.
"""

from .errors import ForeignEndpointError, StonecropError
from .server import Server, Store

__all__ = ["ForeignEndpointError", "Server", "StonecropError", "Store"]
