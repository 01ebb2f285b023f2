//! S3 access to tiers: remote buckets that hold the data of a storage class.
