//! Tests of the commands: one behaviour per test, and random histories against a model.

mod annotation;
mod bucket;
mod bundle;
mod bundle_history;
mod change;
mod encryption;
mod expiry;
mod fixture;
mod handoff;
mod history;
mod internal;
mod layout;
mod lifecycle;
mod model;
mod object;
mod pair;
mod pools;
mod reference_scan;
mod repair;
mod replay_limit;
mod shadow;
mod snapshot;
mod transition;
mod upload;
mod version;
mod warehouse;
