//! The SQL dialect of S3 Select (Amazon S3 user guide, "SQL reference for Amazon S3 Select").
//!
//! `tokens`, `statement`, `expression` and `call` parse; `scope`, `function`, `like` and `aggregate` evaluate.

mod aggregate;
mod call;
mod expression;
mod function;
mod like;
mod path;
mod scope;
mod statement;
mod tokens;

pub(crate) use aggregate::Accumulator;
pub(crate) use path::{Name, Step, follow};
pub(crate) use scope::Scope;
pub(crate) use statement::{Projection, Statement};
