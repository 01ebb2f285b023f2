//! [`PolicyStatements`]: adds the Deny statements of a replication source to the policy of its replica.
//!
//! An added statement gets a `Sid` that marks it as the source's. Only such statements are ever removed again. They are
//! inserted into the text of the policy, so that the program that has set it can still recognize that text.

use serde_json::{Deserializer, Value as Json};

use crate::{BucketPolicy, Document};

/// The start of the `Sid` of an added statement. A hash of the statement follows, because each `Sid` must be unique.
const MARK: &str = "ReplicationSource";

/// The statements of a bucket policy, as JSON. The default stands for no policy.
#[derive(Clone, Default, PartialEq)]
pub struct PolicyStatements {
    /// The text that was parsed.
    text: String,
    /// The members beside the statements.
    head: Json,
    statements: Vec<Json>,
}

impl PolicyStatements {
    /// Parses the text of a valid policy, or of none.
    pub fn of(text: Option<&str>) -> Self {
        let text = text.unwrap_or_default().to_owned();
        let mut head: Json = serde_json::from_str(&text).unwrap_or_default();
        let statements = match head.get_mut("Statement").map(Json::take) {
            Some(Json::Array(all)) => all,
            single => Vec::from_iter(single),
        };
        Self { text, head, statements }
    }

    /// Returns the `text` of a policy as it was before statements were added. Returns `None` if it has no others.
    pub fn own_text(text: &str) -> Option<String> {
        let added = Self::of(Some(text)).added_text();
        let Some([start, list, end]) = split(text).filter(|_| !added.is_empty()) else { return Some(text.to_owned()) };
        if let Some(first) = list.strip_suffix(&format!(",{added}]")) {
            return Some(format!("{start}{first}]{end}"));
        }
        let rest = list.strip_prefix(&format!("[{added},")).and_then(|rest| rest.strip_suffix(']'));
        match rest.filter(|rest| serde_json::from_str::<Json>(rest).is_ok()) {
            Some(single) => Some(format!("{start}{single}{end}")),
            None => (list != format!("[{added}]")).then(|| text.to_owned()),
        }
    }

    /// Returns whether this policy contains each Deny statement of `source`.
    pub fn has_denials(&self, source: &Self) -> bool {
        self.missing(source).is_empty()
    }

    /// Returns whether all statements were added from a source.
    pub fn is_added(&self) -> bool {
        self.statements.iter().all(is_marked)
    }

    /// Keeps only the statements that were added from a source.
    #[must_use]
    pub fn added(mut self) -> Self {
        self.statements.retain(is_marked);
        self
    }

    /// Keeps only the Deny statements that `other` has too.
    #[must_use]
    pub fn shared_with(mut self, other: &Self) -> Self {
        let missing = other.missing(&self);
        self.statements.retain(|statement| is_denial(statement) && !missing.contains(&normalized(statement)));
        self
    }

    /// Removes the added statements that `source` no longer has.
    #[must_use]
    pub fn without_withdrawn(mut self, source: &Self) -> Self {
        let current = Vec::from_iter(source.statements.iter().map(normalized));
        self.statements.retain(|statement| !is_marked(statement) || current.contains(&normalized(statement)));
        self
    }

    /// Adds the missing Deny statements of `source`. Returns `None` if they would mean something else in this policy.
    pub fn with_denials(mut self, source: &Self) -> Option<Self> {
        if self.statements.is_empty() {
            self.head = source.head.clone();
        }
        for mut statement in self.missing(source) {
            let text = statement.to_string();
            // The version decides whether `${…}` is a variable.
            let is_misread = self.head["Version"] != source.head["Version"] && text.contains("${");
            if is_misread || self.is_minio() != source.is_minio() {
                return None;
            }
            statement["Sid"] = format!("{MARK}{}", &blake3::hash(text.as_bytes()).to_hex()[..16]).into();
            if !self.statements.contains(&statement) {
                self.statements.push(statement);
            }
        }
        Some(self)
    }

    /// Returns the text of the policy, if it is valid for `bucket`. It loses its layout only if it would be too large.
    pub fn write(mut self, bucket: &str) -> Option<String> {
        let added = self.added_text();
        self.statements.retain(|statement| !is_marked(statement));
        let has_rest = |own: &String| !self.statements.is_empty() && Self::of(Some(own)).statements == self.statements;
        let verbatim = Self::own_text(&self.text).filter(has_rest);
        *self.head.get_mut("Statement")? = self.statements.into();
        let mut texts = verbatim.into_iter().chain([self.head.to_string()]).filter_map(|own| inserted(&own, &added));
        texts.find(|text| text.len() <= BucketPolicy::SIZE_MAX && BucketPolicy::parse(text.as_bytes(), bucket).is_ok())
    }

    /// Returns the added statements as they appear in a text: each on a line of its own.
    fn added_text(&self) -> String {
        let marked = self.statements.iter().filter(|statement| is_marked(statement));
        Vec::from_iter(marked.map(|statement| format!("\n{statement}"))).join(",")
    }

    /// Returns the Deny statements of `source` that this policy lacks, in their normalized form.
    fn missing(&self, source: &Self) -> Vec<Json> {
        // In MinIO's dialect, the same statement denies only anonymous requests.
        let is_weaker = self.is_minio() && !source.is_minio();
        let present = Vec::from_iter(self.statements.iter().filter(|_| !is_weaker).map(normalized));
        let wanted = source.statements.iter().filter(|statement| is_denial(statement)).map(normalized);
        wanted.filter(|statement| !present.contains(statement)).collect()
    }

    /// Returns whether the policy is in MinIO's dialect.
    pub fn is_minio(&self) -> bool {
        self.head["Dialect"] == "MinIO"
    }
}

/// Inserts the statements `added` into the policy `own`: after a list, or before a single statement.
fn inserted(own: &str, added: &str) -> Option<String> {
    let [start, statements, end] = split(own)?;
    Some(match statements.strip_suffix(']') {
        _ if added.is_empty() => own.to_owned(),
        Some("[") => format!("{start}[{added}]{end}"),
        Some(first) => format!("{start}{first},{added}]{end}"),
        None => format!("{start}[{added},{statements}]{end}"),
    })
}

/// Splits the text of a policy before and after the value of `Statement`.
fn split(text: &str) -> Option<[&str; 3]> {
    let mut rest = text.trim_start().strip_prefix('{')?;
    loop {
        let (name, after_name) = first_value(rest)?;
        let value = after_name.trim_start().strip_prefix(':')?.trim_start();
        let (_, end) = first_value(value)?;
        if name == "Statement" {
            return Some([text.strip_suffix(value)?, value.strip_suffix(end)?, end]);
        }
        rest = end.trim_start().strip_prefix(',')?;
    }
}

/// Returns the JSON value at the start of `text`, and the rest.
fn first_value(text: &str) -> Option<(Json, &str)> {
    let mut values = Deserializer::from_str(text).into_iter::<Json>();
    let value = values.next()?.ok()?;
    Some((value, text.get(values.byte_offset()..)?))
}

fn is_denial(statement: &Json) -> bool {
    statement["Effect"] == "Deny"
}

fn is_marked(statement: &Json) -> bool {
    is_denial(statement) && statement["Sid"].as_str().is_some_and(|sid| sid.starts_with(MARK))
}

/// Returns the form in which statements are compared: without a `Sid`, with sorted lists, and no single-element list.
fn normalized(json: &Json) -> Json {
    match json {
        Json::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| *name != "Sid");
            Json::Object(kept.map(|(name, value)| (name.clone(), normalized(value))).collect())
        }
        Json::Array(values) if values.len() == 1 => values[0].clone(),
        Json::Array(values) => {
            let mut values = values.clone();
            values.sort_by_cached_key(Json::to_string);
            values.into()
        }
        _ => json.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn policy(mut head: Json, denied: &[&str]) -> PolicyStatements {
        let statement = |key| {
            let resource = format!("arn:aws:s3:::bucket/{key}");
            json!({"Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject"], "Resource": resource})
        };
        head["Statement"] = denied.iter().map(statement).collect();
        PolicyStatements::of(Some(&head.to_string()))
    }

    fn current(denied: &[&str]) -> PolicyStatements {
        policy(json!({"Version": "2012-10-17"}), denied)
    }

    #[test]
    fn a_source_withdraws_only_the_statements_that_it_has_added() {
        let source = current(&["both", "theirs", "theirs"]);
        let joined = current(&["both", "ours"]).with_denials(&source).unwrap();
        assert!(joined.has_denials(&source) && !joined.is_added() && joined.clone().write("bucket").is_some());
        assert!(joined.clone().without_withdrawn(&source) == joined);
        assert!(joined.without_withdrawn(&PolicyStatements::default()) == current(&["both", "ours"]));
    }

    #[test]
    fn no_statement_is_added_to_a_policy_that_would_change_its_meaning() {
        let (old, minio) = (policy(json!({}), &["ours"]), policy(json!({"Dialect": "MinIO"}), &["ours"]));
        assert!(old.clone().with_denials(&current(&["plain"])).is_some());
        assert!(old.with_denials(&current(&["${aws:username}"])).is_none());
        assert!(minio.clone().with_denials(&current(&["ours"])).is_none());
        assert!(current(&["other"]).with_denials(&minio).is_none());
    }

    #[test]
    fn the_text_of_a_policy_survives_added_statements() {
        let own = r#"{ "Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": ["arn:aws:s3:::bucket"] }"#;
        for statements in [own.to_owned(), format!("[ {own} ]"), format!("[{own},\n{own}]")] {
            let text =
                format!(r#" {{ "Id": "\"Statement\": []", "Statement" : {statements}, "Version": "2012-10-17" }} "#);
            let mut stored = text.clone();
            for source in [current(&["a", "b"]), current(&["b"]), PolicyStatements::default()] {
                let followed = PolicyStatements::of(Some(&stored)).without_withdrawn(&source).with_denials(&source);
                stored = followed.unwrap().write("bucket").unwrap();
                assert!(PolicyStatements::of(Some(&stored)).has_denials(&source));
                assert_eq!(PolicyStatements::own_text(&stored).as_ref(), Some(&text));
            }
            assert_eq!(stored, text);
        }
        let alone = PolicyStatements::default().with_denials(&current(&["a"])).unwrap().write("bucket").unwrap();
        assert_eq!(PolicyStatements::own_text(&alone), None);
    }
}
