//! The settings with which PyIceberg, DuckDB and Spark reach the page's warehouse.

use catalog_client::BASE_PATH;
use maud::{Html, html};

use crate::page_request::PageRequest;
use crate::view::{hint, snippet};

const SPARK_START: &str = "spark.jars.packages=org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0,\
     org.apache.iceberg:iceberg-aws-bundle:1.12.0\n\
     spark.sql.extensions=org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions\n";

struct Warehouse<'a> {
    bucket: &'a str,
    /// The name of the catalog in SQL.
    alias: String,
    uri: String,
    region: &'a str,
    /// The host and port, if clients must sign their requests. The server then refuses OAuth without TLS.
    signed_host: Option<&'a str>,
}

pub(super) fn settings(request: &PageRequest) -> Html {
    let (endpoint, bucket) = (request.s3_url(), request.parameter("bucket"));
    let endpoint = endpoint.trim_end_matches('/');
    let warehouse = Warehouse {
        bucket,
        alias: alias(bucket),
        uri: format!("{endpoint}{BASE_PATH}"),
        region: &request.console.config.region,
        signed_host: endpoint.strip_prefix("http://").filter(|host| !request.console.config.plain_hosts.allows(host)),
    };
    html! {
        .stack {
            (hint("Replace ACCESS_KEY and SECRET_KEY. The key needs a policy such as AmazonS3TablesFullAccess."))
            (snippet("PyIceberg", &warehouse.pyiceberg()))
            (snippet("DuckDB", &warehouse.duckdb()))
            (hint("Use a separate DuckDB process for each fork, snapshot or replica of a bucket."))
            (snippet("spark-defaults.conf", &warehouse.spark()))
        }
    }
}

/// Converts a bucket name into an SQL identifier that DuckDB has not reserved for a database of its own.
fn alias(bucket: &str) -> String {
    let name = bucket.replace("--", "-").replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    let is_reserved = matches!(name.as_str(), "main" | "memory" | "system" | "temp");
    if is_reserved || name.starts_with(char::is_numeric) { format!("lake_{name}") } else { name }
}

impl Warehouse<'_> {
    /// Formats each property that PyIceberg and Spark have in common with `line`.
    fn properties(&self, line: &dyn Fn(&str, &str) -> String) -> String {
        let login = if self.signed_host.is_some() {
            [line("rest.signing-name", "s3tables"), line("rest.signing-region", self.region)]
        } else {
            let tokens = format!("{}/v1/oauth/tokens", self.uri);
            [line("oauth2-server-uri", &tokens), line("credential", "ACCESS_KEY:SECRET_KEY")]
        };
        [line("uri", &self.uri), line("warehouse", self.bucket), login.concat()].concat()
    }

    fn pyiceberg(&self) -> String {
        let line = |name: &str, value: &str| format!("    {name:?}: {value:?},\n");
        let mut lines = self.properties(&line);
        if self.signed_host.is_some() {
            lines.extend([line("rest.sigv4-enabled", "true"), line("client.region", self.region)]);
            lines.extend([line("client.access-key-id", "ACCESS_KEY"), line("client.secret-access-key", "SECRET_KEY")]);
        }
        format!(
            "from pyiceberg.catalog import load_catalog\n\ncatalog = load_catalog({:?}, **{{\n{lines}}})\n\
             print(catalog.list_namespaces())",
            self.alias
        )
    }

    fn duckdb(&self) -> String {
        let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let (alias, [bucket, uri, region]) = (&self.alias, [self.bucket, &self.uri, self.region].map(quoted));
        let attach = format!("ATTACH {bucket} AS \"{alias}\" (\n    TYPE iceberg,\n    ENDPOINT {uri},");
        match self.signed_host.map(quoted) {
            Some(host) => format!(
                "CREATE SECRET {alias}_key (\n    TYPE s3, KEY_ID 'ACCESS_KEY', SECRET 'SECRET_KEY',\n    \
                 REGION {region}, ENDPOINT {host}, URL_STYLE 'path', USE_SSL false\n);\n{attach}\n    \
                 AUTHORIZATION_TYPE sigv4, SECRET {alias}_key, SIGV4_SERVICE s3tables, SIGV4_REGION {region}\n);"
            ),
            None => format!(
                "{attach}\n    OAUTH2_SERVER_URI {},\n    CLIENT_ID 'ACCESS_KEY',\n    CLIENT_SECRET 'SECRET_KEY'\n);",
                quoted(&format!("{}/v1/oauth/tokens", self.uri))
            ),
        }
    }

    fn spark(&self) -> String {
        let catalog = format!("spark.sql.catalog.{}", self.alias);
        let line = |name: &str, value: &str| format!("{catalog}.{name}={value}\n");
        let mut text = format!("{SPARK_START}{catalog}=org.apache.iceberg.spark.SparkCatalog\n");
        text.extend([line("type", "rest"), self.properties(&line)]);
        if self.signed_host.is_some() {
            text.extend([line("rest.access-key-id", "ACCESS_KEY"), line("rest.secret-access-key", "SECRET_KEY")]);
        }
        text += &line("rest.auth.type", if self.signed_host.is_some() { "sigv4" } else { "oauth2" });
        text + &line("header.X-Iceberg-Access-Delegation", "vended-credentials")
    }
}
