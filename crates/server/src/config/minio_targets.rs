//! Translates `MINIO_NOTIFY_*` into notification targets.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use notify::Target;
use s3_wire::uri::{encode, encode_path};

use super::MinioVariables;
use super::minio_groups::{Group, Keys, Reason};

/// Returns the URL of a target.
type Translate = fn(&Group<'_>) -> Result<String, Reason>;

const fn keys(prefix: &'static str, [applied, ignored, unsupported]: [&'static str; 3]) -> Keys {
    Keys { prefix, applied, ignored, unsupported }
}

#[rustfmt::skip]
static KINDS: [(Keys, Translate); 10] = [
    (keys("MINIO_NOTIFY_WEBHOOK_", ["ENDPOINT AUTH_TOKEN", "QUEUE_DIR QUEUE_LIMIT", "CLIENT_CERT CLIENT_KEY"]), webhook),
    (keys("MINIO_NOTIFY_KAFKA_", [
        "BROKERS TOPIC TLS SASL SASL_USERNAME SASL_PASSWORD SASL_MECHANISM",
        "QUEUE_DIR QUEUE_LIMIT TLS_SKIP_VERIFY TLS_CLIENT_AUTH VERSION BATCH_SIZE BATCH_COMMIT_TIMEOUT \
         PRODUCER_COMPRESSION_CODEC PRODUCER_COMPRESSION_LEVEL",
        "CLIENT_TLS_CERT CLIENT_TLS_KEY",
    ]), kafka),
    (keys("MINIO_NOTIFY_NATS_", [
        "ADDRESS SUBJECT USERNAME PASSWORD TOKEN TLS JETSTREAM",
        "QUEUE_DIR QUEUE_LIMIT TLS_SKIP_VERIFY PING_INTERVAL CERT_AUTHORITY STREAMING_CLUSTER_ID STREAMING_ASYNC \
         STREAMING_MAX_PUB_ACKS_IN_FLIGHT",
        "STREAMING NKEY_SEED USER_CREDENTIALS CLIENT_CERT CLIENT_KEY TLS_HANDSHAKE_FIRST",
    ]), nats),
    (keys("MINIO_NOTIFY_AMQP_", [
        "URL EXCHANGE ROUTING_KEY",
        "QUEUE_DIR QUEUE_LIMIT EXCHANGE_TYPE DELIVERY_MODE MANDATORY IMMEDIATE DURABLE INTERNAL NO_WAIT AUTO_DELETED \
         ARGUMENTS PUBLISHING_CONFIRMS",
        "",
    ]), amqp),
    (keys("MINIO_NOTIFY_MQTT_", [
        "BROKER TOPIC USERNAME PASSWORD",
        "QUEUE_DIR QUEUE_LIMIT QOS RECONNECT_INTERVAL KEEP_ALIVE_INTERVAL",
        "",
    ]), mqtt),
    (keys("MINIO_NOTIFY_REDIS_", ["ADDRESS KEY FORMAT USER PASSWORD", "QUEUE_DIR QUEUE_LIMIT", ""]), redis),
    (keys("MINIO_NOTIFY_POSTGRES_", [
        "CONNECTION_STRING TABLE FORMAT",
        "QUEUE_DIR QUEUE_LIMIT MAX_OPEN_CONNECTIONS",
        "HOST USERNAME PASSWORD DATABASE",
    ]), postgresql),
    (keys("MINIO_NOTIFY_ELASTICSEARCH_", ["URL INDEX FORMAT USERNAME PASSWORD", "QUEUE_DIR QUEUE_LIMIT", ""]), elasticsearch),
    (keys("MINIO_NOTIFY_MYSQL_", ["", "", ""]), |_| Err("MySQL targets are not supported".to_owned())),
    (keys("MINIO_NOTIFY_NSQ_", ["", "", ""]), |_| Err("NSQ targets are not supported".to_owned())),
];

/// Returns the enabled targets among `variables`.
pub(super) fn read(variables: &BTreeMap<String, String>, found: &mut MinioVariables) -> Vec<Target> {
    let mut targets = Vec::new();
    for (keys, translate) in &KINDS {
        for group in keys.groups(variables) {
            let target = || {
                group.require("ENABLE")?;
                group.check_keys()?;
                Target::parse(&format!("{}={}", group.name, translate(&group)?)).map_err(|error| error.to_string())
            };
            let outcome = if group.is_disabled() { Ok(()) } else { target().map(|target| targets.push(target)) };
            group.report(outcome, found);
        }
    }
    targets
}

/// Returns the part of a URL that precedes its host.
fn credentials(user: Option<&str>, password: Option<&str>) -> String {
    match (user, password) {
        (None, None) => String::new(),
        (Some(user), None) => format!("{}@", encode(user)),
        (user, Some(password)) => format!("{}:{}@", encode(user.unwrap_or_default()), encode(password)),
    }
}

/// Returns the query of a URL with the parameters that have a value.
fn query<'a>(parameters: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> String {
    let pairs = parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", encode(value?))));
    pairs.enumerate().map(|(number, pair)| format!("{}{pair}", if number == 0 { '?' } else { '&' })).collect()
}

/// Splits the URL of `key` into its scheme and the rest.
fn split_url<'a>(group: &Group<'a>, key: &str) -> Result<(&'a str, &'a str), Reason> {
    group.require(key)?.split_once("://").ok_or_else(|| format!("{} is not a URL", group.variable(key)))
}

fn tls_suffix(has_tls: bool) -> &'static str {
    if has_tls { "+tls" } else { "" }
}

fn webhook(group: &Group<'_>) -> Result<String, Reason> {
    let (scheme, rest) = split_url(group, "ENDPOINT")?;
    let decode = |text| STANDARD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let credentials = match Vec::from_iter(group.get("AUTH_TOKEN").unwrap_or_default().split_whitespace())[..] {
        [] => Some(String::new()),
        [token] | ["Bearer", token] => Some(credentials(Some(token), None)),
        ["Basic", pair] => decode(pair)
            .and_then(|pair| pair.split_once(':').map(|(user, password)| credentials(Some(user), Some(password)))),
        _ => None,
    };
    let unsupported = || format!("{} is neither a bearer token nor Basic", group.variable("AUTH_TOKEN"));
    Ok(format!("{scheme}://{}{rest}", credentials.ok_or_else(unsupported)?))
}

fn kafka(group: &Group<'_>) -> Result<String, Reason> {
    let mut brokers = group.require("BROKERS")?.split(',').map(str::trim);
    let sasl = |key| group.get(key).filter(|_| group.is_on("SASL"));
    let mechanism = sasl("SASL_MECHANISM").map(|name| match name {
        "sha256" => "scram-sha-256",
        "sha512" => "scram-sha-512",
        _ => "plain",
    });
    Ok(format!(
        "kafka{}://{}{}/{}{}",
        tls_suffix(group.is_on("TLS")),
        credentials(sasl("SASL_USERNAME"), sasl("SASL_PASSWORD")),
        brokers.next().unwrap_or_default(),
        encode(group.require("TOPIC")?),
        query(brokers.map(|broker| ("broker", Some(broker))).chain([("sasl", mechanism)])),
    ))
}

fn nats(group: &Group<'_>) -> Result<String, Reason> {
    Ok(format!(
        "nats{}://{}{}/{}{}",
        tls_suffix(group.is_on("TLS")),
        credentials(group.get("USERNAME").or(group.get("TOKEN")), group.get("PASSWORD")),
        group.require("ADDRESS")?,
        encode(group.require("SUBJECT")?),
        query([("jetstream", group.is_on("JETSTREAM").then_some("on"))]),
    ))
}

fn amqp(group: &Group<'_>) -> Result<String, Reason> {
    let query = query([("exchange", group.get("EXCHANGE")), ("routing_key", group.get("ROUTING_KEY"))]);
    Ok(format!("{}{query}", group.require("URL")?))
}

fn mqtt(group: &Group<'_>) -> Result<String, Reason> {
    let (scheme, broker) = match split_url(group, "BROKER")? {
        ("tcp" | "mqtt", broker) => ("mqtt", broker),
        ("ssl" | "tls" | "tcps" | "mqtts", broker) => ("mqtts", broker),
        _ => return Err("MQTT over WebSocket is not supported".to_owned()),
    };
    let credentials = credentials(group.get("USERNAME"), group.get("PASSWORD"));
    Ok(format!("{scheme}://{credentials}{}/{}", broker.trim_end_matches('/'), encode_path(group.require("TOPIC")?)))
}

fn redis(group: &Group<'_>) -> Result<String, Reason> {
    let query = query([("key", Some(group.require("KEY")?)), ("format", group.get("FORMAT"))]);
    Ok(format!("redis://{}{}{query}", credentials(group.get("USER"), group.get("PASSWORD")), group.require("ADDRESS")?))
}

/// The connection string is a URL, or a list of `keyword=value`. Both use TLS unless `sslmode` is `disable`.
fn postgresql(group: &Group<'_>) -> Result<String, Reason> {
    let text = group.require("CONNECTION_STRING")?;
    let url = text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"));
    let (server, list) = url.map_or(("", text), |url| url.split_once('?').unwrap_or((url, "")));
    let separator = if url.is_some() { '&' } else { ' ' };
    let pairs = list.split(separator).filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('='));
    let known = if url.is_some() { "sslmode" } else { "sslmode host port user password dbname" };
    let is_plain =
        |(keyword, value): &(&str, &str)| known.split(' ').any(|it| it == *keyword) && !value.contains(['\'', '\\']);
    let values: Option<BTreeMap<&str, &str>> = pairs.map(|pair| pair.filter(is_plain)).collect();
    let unsupported = || format!("{} has quotes, or other keywords than: {known}", group.variable("CONNECTION_STRING"));
    let values = values.ok_or_else(unsupported)?;
    let get = |keyword| values.get(keyword).copied();
    let of_keywords = format!(
        "{}{}:{}/{}",
        credentials(get("user"), get("password")),
        get("host").unwrap_or("localhost"),
        get("port").unwrap_or("5432"),
        encode(get("dbname").or(get("user")).unwrap_or_default()),
    );
    Ok(format!(
        "postgresql{}://{}{}",
        tls_suffix(get("sslmode") != Some("disable")),
        if url.is_some() { server } else { &of_keywords },
        query([("table", Some(group.require("TABLE")?)), ("format", group.get("FORMAT"))]),
    ))
}

fn elasticsearch(group: &Group<'_>) -> Result<String, Reason> {
    let (scheme, server) = split_url(group, "URL")?;
    let (server, has_tls) = (server.trim_end_matches('/'), scheme == "https");
    // The default port of the URL is that of HTTP, and not that of Elasticsearch.
    let has_port = server.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    Ok(format!(
        "elasticsearch{}://{}{server}{}/{}{}",
        tls_suffix(has_tls),
        credentials(group.get("USERNAME"), group.get("PASSWORD")),
        if has_port {
            ""
        } else if has_tls {
            ":443"
        } else {
            ":80"
        },
        encode(group.require("INDEX")?),
        query([("format", group.get("FORMAT"))]),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the variables of the enabled target `ONE` of `kind`. `values` has the form `KEY=value|KEY=value`.
    fn variables_of(kind: &str, values: &str) -> BTreeMap<String, String> {
        let pairs = values.split('|').filter_map(|pair| pair.split_once('=')).chain([("ENABLE", "on")]);
        pairs.map(|(key, value)| (format!("MINIO_NOTIFY_{kind}_{key}_ONE"), value.to_owned())).collect()
    }

    #[test]
    fn each_kind_of_target_becomes_a_valid_url() {
        for (kind, values, expected) in [
            ("WEBHOOK", "ENDPOINT=http://hook/a?b=c|AUTH_TOKEN=Bearer t/k", "http://t%2Fk@hook/a?b=c"),
            ("WEBHOOK", "ENDPOINT=https://hook|AUTH_TOKEN=Basic YTpiQA==", "https://a:b%40@hook"),
            (
                "KAFKA",
                "BROKERS=a:1, b:2|TOPIC=t|TLS=on|TLS_SKIP_VERIFY=on|SASL=on|SASL_USERNAME=u|SASL_PASSWORD=p|SASL_MECHANISM=sha512",
                "kafka+tls://u:p@a:1/t?broker=b%3A2&sasl=scram-sha-512",
            ),
            ("KAFKA", "BROKERS=a:1|TOPIC=t|SASL_USERNAME=u", "kafka://a:1/t"),
            ("NATS", "ADDRESS=n:1|SUBJECT=s.t|TOKEN=k|JETSTREAM=on|STREAMING=off", "nats://k@n:1/s.t?jetstream=on"),
            (
                "AMQP",
                "URL=amqp://u:p@r:1|EXCHANGE=e|ROUTING_KEY=k|EXCHANGE_TYPE=fanout",
                "amqp://u:p@r:1?exchange=e&routing_key=k",
            ),
            ("MQTT", "BROKER=ssl://m:1|TOPIC=a/b", "mqtts://m:1/a/b"),
            ("REDIS", "ADDRESS=r:1|KEY=k|FORMAT=access|PASSWORD=p", "redis://:p@r:1?key=k&format=access"),
            (
                "POSTGRES",
                "CONNECTION_STRING=host=h user=u password=p=&@ dbname=d sslmode=disable|TABLE=t",
                "postgresql://u:p%3D%26%40@h:5432/d?table=t",
            ),
            (
                "POSTGRES",
                "CONNECTION_STRING=postgres://u:p@h/d?sslmode=require|TABLE=t",
                "postgresql+tls://u:p@h/d?table=t",
            ),
            ("ELASTICSEARCH", "URL=https://e/|INDEX=i|USERNAME=u|PASSWORD=p", "elasticsearch+tls://u:p@e:443/i"),
        ] {
            let variables = variables_of(kind, values);
            let urls =
                KINDS.iter().flat_map(|(keys, translate)| keys.groups(&variables).into_iter().map(|it| translate(&it)));
            assert_eq!(Vec::from_iter(urls), [Ok(expected.to_owned())]);
            let mut found = MinioVariables::default();
            assert_eq!((read(&variables, &mut found).len(), found.unapplied), (1, Vec::new()), "{values}");
        }
    }

    #[test]
    fn a_target_that_cannot_be_translated_is_reported_without_its_secrets() {
        for (kind, values, reason) in [
            ("WEBHOOK", "AUTH_TOKEN=secret", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_ONE is not set"),
            ("WEBHOOK", "ENDPOINT=http://hook|AUTH_TOKEN=Splunk secret", "neither a bearer token nor Basic"),
            ("WEBHOOK", "ENDPOINT=http://hook|CLIENT_KEY=secret", "CLIENT_KEY_ONE is not supported"),
            ("WEBHOOK", "ENDPOINT=http://secret@", "URL"),
            ("POSTGRES", "CONNECTION_STRING=password='secret word'|TABLE=t", "has quotes"),
            ("MYSQL", "", "not supported"),
        ] {
            let mut found = MinioVariables::default();
            assert!(read(&variables_of(kind, values), &mut found).is_empty());
            let [(_, reported)] = &found.unapplied[..] else { panic!("{values}: {found:?}") };
            assert!(reported.contains(reason) && !reported.contains("secret"), "{reported}");
        }
    }
}
