//! The write path: PutObject and the other operations that change objects, from the request body to the commit.
//!
//! `put` streams a body through `body_writer` and `stripe_writer` into the pool of its storage class (`pool`). `commit`
//! then makes the object visible. The rewriter writes its stripes through `complete`.

pub mod append;
pub mod body;
pub(crate) mod body_writer;
pub(crate) mod commit;
pub(crate) mod complete;
pub mod copy;
pub(crate) mod copy_record;
pub mod delete;
pub(crate) mod digests;
pub(crate) mod encrypt;
pub(crate) mod hash_pool;
pub(crate) mod manifest;
pub(crate) mod pool;
pub mod put;
pub(crate) mod relocate;
pub mod rename;
pub(crate) mod retarget;
pub(crate) mod shard_targets;
pub(crate) mod shard_unit;
pub(crate) mod spill;
pub(crate) mod stripe_data;
pub(crate) mod stripe_encoder;
pub(crate) mod stripe_receiver;
pub(crate) mod stripe_writer;
