//! The requests that Stonecrop adds to the S3 API (`docs/reference/s3-extensions.md`).
//!
//! Each request is one type. Clients write it with [`Request::path`], and the server reads it with [`Request::parse`].

mod parameter;
pub mod replication;
pub mod snapshots;

use http::Method;
use serde::de::DeserializeOwned;

use self::parameter::Parameter;
pub use self::parameter::{Expiry, Limit, Seconds};
use crate::uri::{Query, encode};
use crate::{Error, Result};

/// The start of the query parameter that selects a route.
pub const PREFIX: &str = "stonecrop-";

/// The parameter of ListBuckets that selects the relatives of a bucket.
pub const RELATED_TO: &str = "stonecrop-related-to";

/// The method and the query parameter that select an operation.
///
/// Every change uses POST, because a server that does not know the parameter takes a PUT for CreateBucket, and a DELETE
/// for DeleteBucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The HTTP method.
    pub method: Method,
    /// The query parameter, without [`PREFIX`].
    pub name: &'static str,
}

impl Route {
    /// Returns the escaped path and query for `bucket`, or for the service if the name is empty.
    pub fn path(&self, bucket: &str) -> String {
        format!("/{}?{PREFIX}{}", encode(bucket), self.name)
    }

    /// Returns whether a request with this method and query selects the route.
    pub fn matches(&self, method: &Method, query: &Query) -> bool {
        self.method == method && query.pairs().iter().any(|(name, _)| name.strip_prefix(PREFIX) == Some(self.name))
    }
}

/// A request, with its parameters.
pub trait Request: Parameter {
    /// The route.
    const ROUTE: Route;
    /// The flag that distinguishes the request from others on the same route.
    const FLAG: Option<&'static str> = None;
    /// The JSON response. `()` stands for an empty body.
    type Response: DeserializeOwned;

    /// Returns the escaped path and query for `bucket`, or for the service if the name is empty.
    fn path(&self, bucket: &str) -> String {
        let mut pairs = Vec::from_iter(Self::FLAG.map(|flag| (flag, String::new())));
        self.write("", &mut pairs);
        let pairs = pairs.iter().map(|(name, value)| format!("&{name}={}", encode(value)));
        Self::ROUTE.path(bucket) + &pairs.collect::<String>()
    }

    /// Reads the request from a query.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` if a parameter is missing, invalid, unknown or repeated. A misspelt `prefix`, for example,
    /// must not restore a whole bucket.
    fn parse(query: &Query) -> Result<Self> {
        for (name, _) in query.pairs() {
            let is_own = Self::claims("", name) || Self::FLAG == Some(name);
            if !(is_own || name.starts_with(PREFIX) || name.starts_with("X-Amz-")) || query.get_single(name).is_none() {
                return Err(unknown(name));
            }
        }
        Self::read("", query)
    }

    /// Reads the request from a query that has its [flag](Request::FLAG).
    ///
    /// # Errors
    ///
    /// Same as [`Request::parse`].
    fn parse_if_flagged(query: &Query) -> Result<Option<Self>> {
        let is_flagged = Self::FLAG.map_or(Ok(false), |flag| bool::read(flag, query))?;
        is_flagged.then(|| Self::parse(query)).transpose()
    }
}

fn unknown(name: &str) -> Error {
    Error::invalid_argument("The parameter is unknown or repeated", "parameter", name)
}

/// Declares structs whose fields are query parameters. A field without a name is a group of further parameters. A
/// struct with a route is a [`Request`].
macro_rules! parameters {
    ($(
        $(#[$doc:meta])*
        $type:ident $(= $method:ident $route:literal $(+ $flag:literal)? -> $response:ty)? {
            $($(#[$field_doc:meta])* $field:ident: $kind:ty $(= $name:literal)?,)*
        }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $type {
            $($(#[$field_doc])* pub $field: $kind,)*
        }

        impl Parameter for $type {
            fn claims(_: &str, _found: &str) -> bool {
                false $(|| <$kind>::claims(concat!("" $(, $name)?), _found))*
            }

            fn read(_: &'static str, _query: &Query) -> Result<Self> {
                Ok(Self { $($field: <$kind>::read(concat!("" $(, $name)?), _query)?,)* })
            }

            fn write(&self, _: &'static str, _pairs: &mut Vec<(&'static str, String)>) {
                $(self.$field.write(concat!("" $(, $name)?), _pairs);)*
            }
        }

        $(impl Request for $type {
            const ROUTE: Route = Route { method: Method::$method, name: $route };
            $(const FLAG: Option<&'static str> = Some($flag);)?
            type Response = $response;
        })?
    )*};
}

use parameters;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::replication::{ListSites, PauseReplication};
    use super::snapshots::{Merge, Restore, Selection, Step, Winner};
    use super::*;

    fn parse<R: Request>(path: &str) -> Result<R> {
        R::parse(&Query::parse(path.split_once('?').unwrap().1).unwrap())
    }

    #[test]
    fn a_request_has_the_released_spelling() {
        let step = Step { undo: Some("u".into()), allows_unreadable: true, ..Step::default() };
        let restore = Restore { to: "a b".into(), keys: Selection::of("logs/"), step, ..Restore::default() };
        assert_eq!(restore.path("b"), "/b?stonecrop-restore&to=a%20b&prefix=logs%2F&undo=u&allow-unreadable=");
        assert_eq!(PauseReplication { site: "s".into() }.path("b"), "/b?stonecrop-replication&pause=&site=s");
        assert_eq!(ListSites::default().path(""), "/?stonecrop-sites");
    }

    #[test]
    fn a_request_that_could_select_other_keys_is_refused() {
        assert!(parse::<Restore>("?stonecrop-restore&to=a&prefix=p&X-Amz-Date=1").is_ok());
        for rest in ["prefx=p", "prefix=p&prefix=q", "key=k&prefix=p", "key=", "table=", "dry-run=false", "max-keys=x"]
        {
            assert!(parse::<Restore>(&format!("?stonecrop-restore&to=a&{rest}")).is_err(), "{rest}");
        }
    }

    proptest! {
        #[test]
        fn the_server_reads_what_a_client_has_written(
            from in ".+", keys in ".*", checked in any::<Option<String>>(), is_dry_run in any::<bool>(),
        ) {
            let step = Step { checked, is_dry_run, ..Step::default() };
            let merge = Merge { from, conflicts: Some(Winner::Newest), keys: Selection::of(&keys), step };
            prop_assert_eq!(parse::<Merge>(&merge.path("bucket")).unwrap(), merge);
        }
    }
}
