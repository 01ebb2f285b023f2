//! Parsing and validation of MinIO policies. As in MinIO, the names of elements are case-insensitive, unknown elements
//! are ignored, and the last of two elements with the same name counts.

use serde_json::Value as Json;

use super::action::{Actions, Service};
use super::condition::Condition;
use super::template::Template;
use super::{Callers, Resources, Statement};
use crate::policy::parse::check_length;
use crate::policy::{Effect, Policy, PolicyError, PolicyLimit, Statements};
use crate::{Action, ActionResource};

type Result<T> = std::result::Result<T, PolicyError>;

/// MinIO's limit for the size of a submitted policy, in bytes.
const SUBMITTED_SIZE_MAX: usize = 20 * 1024;

/// The limit for the size of a stored policy, in bytes. MinIO exports a policy in a longer form than it accepts.
const SIZE_MAX: usize = 32 * 1024;

impl Policy {
    /// Parses an identity policy in MinIO's dialect. `Version` is optional, as in the policy of an access key.
    ///
    /// # Errors
    ///
    /// [`PolicyError`] if MinIO rejects the document.
    pub fn of_minio(document: &str) -> Result<Self> {
        compile(&read(document, SIZE_MAX)?, None)
    }

    /// Like [`Policy::of_minio`], with MinIO's additional checks for a new named policy or session policy.
    ///
    /// # Errors
    ///
    /// Also [`PolicyError::TooLong`] above 20 KiB, and [`PolicyError::BadVersion`] without a `Version`.
    pub fn of_new_minio(document: &str) -> Result<Self> {
        let document = read(document, SUBMITTED_SIZE_MAX)?;
        let policy = compile(&document, None)?;
        text(&document, "Version")?.map(|_| policy).ok_or(PolicyError::BadVersion)
    }

    /// Returns whether a session policy can be read in MinIO's dialect. MinIO ignores the `Resource` of the action `*`,
    /// so a policy with that action keeps Amazon's meaning if it has one.
    pub fn is_minio_session(document: &str) -> bool {
        let Ok(Self { statements: Statements::Minio(all), .. }) = Self::of_new_minio(document) else { return false };
        let is_unbounded =
            |it: &Statement| it.effect == Effect::Allow && it.resources == Resources::Any && it.actions.contain("s3:*");
        let keeps_meaning = all.iter().any(is_unbounded) && Self::of_identity(document, PolicyLimit::Session).is_ok();
        !keeps_meaning && check_length(document, PolicyLimit::Session.length_max()).is_ok()
    }

    /// Parses the policy of `bucket` if it has the element `"Dialect": "MinIO"`.
    pub(in crate::policy) fn of_minio_bucket(document: &str, bucket: &str) -> Option<Result<Self>> {
        let document = read(document, SIZE_MAX).ok().filter(|document| document["Dialect"] == "MinIO")?;
        Some(compile(&document, Some(bucket)))
    }
}

fn read(document: &str, size_max: usize) -> Result<Json> {
    if size_max < document.len() {
        return Err(PolicyError::TooLong);
    }
    let json: Json = serde_json::from_str(document).map_err(|error| PolicyError::JsonSyntax(error.to_string()))?;
    if json.is_object() { Ok(json) } else { Err(PolicyError::NotAnObject) }
}

/// Compiles the policy of `bucket`, or an identity policy.
fn compile(document: &Json, bucket: Option<&str>) -> Result<Policy> {
    if text(document, "Version")?.is_some_and(|version| version != "2012-10-17") {
        return Err(PolicyError::BadVersion);
    }
    let statements = match field(document, "Statement")? {
        None => Vec::new(),
        Some(Json::Array(list)) => list.iter().map(|json| statement(json, bucket)).collect::<Result<_>>()?,
        Some(_) => return Err(PolicyError::StatementNotAList),
    };
    Ok(Policy { id: text(document, "Id")?.map(str::to_owned), statements: Statements::Minio(statements) })
}

fn statement(json: &Json, bucket: Option<&str>) -> Result<Statement> {
    let effect = match text(json, "Effect")?.ok_or(PolicyError::MissingField("Effect"))? {
        "Allow" => Effect::Allow,
        "Deny" => Effect::Deny,
        other => return Err(PolicyError::BadEffect(other.to_owned())),
    };
    let named = texts(json, "Action")?;
    let actions = match (&named[..], &texts(json, "NotAction")?[..]) {
        ([], []) => return Err(PolicyError::MissingField("Action")),
        (only, []) => Actions::Only(Actions::encode(only)),
        ([], all_but) => Actions::AllBut(Actions::encode(all_but)),
        _ => return Err(PolicyError::ProhibitedField("NotAction")),
    };
    let conditions = conditions(json)?;
    let (callers, service) = match bucket {
        Some(_) => (callers(json)?, Service::S3),
        None => (Callers::Holder, Service::of(&named)),
    };
    for action in named {
        if bucket.is_some() && !has_resource_for(json, action)? {
            return Err(PolicyError::ActionDoesNotApply);
        }
        if bucket.is_none() && !service.has(action) {
            return Err(PolicyError::UnsupportedAction(action.to_owned()));
        }
        if let Some(condition) = conditions.iter().find(|condition| !service.supports(action, &condition.key)) {
            return Err(PolicyError::UnsupportedKey { key: condition.key.name().to_owned(), with: action.to_owned() });
        }
    }
    let resources = resources(json, service, bucket)?;
    Ok(Statement { sid: text(json, "Sid")?.map(str::to_owned), effect, callers, actions, resources, conditions })
}

/// Returns whether a statement of a bucket policy has a resource of the type that the action `pattern` needs. MinIO
/// treats an unknown action as one on the bucket.
fn has_resource_for(json: &Json, pattern: &str) -> Result<bool> {
    let needed = match Action::ALL.iter().find(|action| action.name() == pattern) {
        _ if !Service::S3.has(pattern) => ActionResource::Bucket,
        Some(action) => action.resource(),
        None => return Ok(true),
    };
    let suits =
        |arn: &&str| if needed == ActionResource::Object { arn.contains(['/', '*']) } else { !arn.contains('/') };
    Ok(texts(json, "Resource")?.iter().chain(&texts(json, "NotResource")?).any(suits))
}

/// Parses `Principal`. MinIO matches it against the empty name of an anonymous caller.
fn callers(json: &Json) -> Result<Callers> {
    let principal = field(json, "Principal")?.ok_or(PolicyError::MissingField("Principal"))?;
    let names = if principal == "*" { vec!["*"] } else { texts(principal, "AWS")? };
    if names.is_empty() {
        return Err(PolicyError::BadPrincipal);
    }
    let matches_empty = |name: &&str| matches!(name.trim_start_matches('*').chars().next(), None | Some('?'));
    Ok(if names.iter().any(matches_empty) { Callers::Anonymous } else { Callers::Nobody })
}

fn resources(json: &Json, service: Service, bucket: Option<&str>) -> Result<Resources> {
    let compile = |arn: &str| {
        let path = path(arn, service).ok_or_else(|| PolicyError::UnsupportedResource(arn.to_owned()))?;
        let template = Template::glob(path);
        let is_inside = bucket.is_none_or(|bucket| path == bucket || template.may_start_with(&format!("{bucket}/")));
        if is_inside { Ok(template) } else { Err(PolicyError::BadResource) }
    };
    let element = |name| texts(json, name)?.into_iter().map(compile).collect::<Result<Vec<_>>>();
    let (only, all_but) = (element("Resource")?, element("NotResource")?);
    match (only.is_empty(), all_but.is_empty()) {
        _ if service != Service::S3 => Ok(Resources::Any),
        (false, true) => Ok(Resources::Only(only)),
        (true, false) => Ok(Resources::AllBut(all_but)),
        (true, true) => Err(PolicyError::MissingField("Resource")),
        (false, false) => Err(PolicyError::ProhibitedField("NotResource")),
    }
}

/// Returns the part of `arn` after its prefix, if the ARN is valid for `service`.
fn path(arn: &str, service: Service) -> Option<&str> {
    let of_s3 = arn.strip_prefix("arn:aws:s3:::").filter(|_| service != Service::Kms);
    let of_kms = arn.strip_prefix("arn:minio:kms:::").filter(|_| service != Service::S3);
    // The last releases of MinIO accept `*`, and export it as `**`.
    let of_any = if arn == "*" { Some(arn) } else { arn.strip_prefix('*') };
    of_s3.or(of_kms).or(of_any).filter(|path| !path.is_empty() && !path.starts_with('/'))
}

fn conditions(json: &Json) -> Result<Vec<Condition>> {
    let mut conditions = Vec::new();
    let Some(operators) = field(json, "Condition")? else { return Ok(conditions) };
    for (operator, keys) in operators.as_object().filter(|all| !all.is_empty()).ok_or(PolicyError::Syntax)? {
        for (key, expected) in keys.as_object().ok_or(PolicyError::Syntax)? {
            conditions.push(Condition::compile(operator, key, elements(expected))?);
        }
    }
    Ok(conditions)
}

/// Returns the element `name` of an object, unless it is `null`. Two spellings of one name are ambiguous.
fn field<'a>(json: &'a Json, name: &str) -> Result<Option<&'a Json>> {
    let mut found =
        json.as_object().ok_or(PolicyError::Syntax)?.iter().filter(|(own, _)| own.eq_ignore_ascii_case(name));
    let value = found.next().map(|(_, value)| value).filter(|value| !value.is_null());
    if found.next().is_none() { Ok(value) } else { Err(PolicyError::Syntax) }
}

/// Returns the string element `name`, unless it is empty.
fn text<'a>(json: &'a Json, name: &str) -> Result<Option<&'a str>> {
    let text = field(json, name)?.map(|value| value.as_str().ok_or(PolicyError::Syntax)).transpose()?;
    Ok(text.filter(|text| !text.is_empty()))
}

/// Returns the element `name`, which is a string or a list of strings.
pub(super) fn texts<'a>(json: &'a Json, name: &str) -> Result<Vec<&'a str>> {
    field(json, name)?.into_iter().flat_map(elements).map(|value| value.as_str().ok_or(PolicyError::Syntax)).collect()
}

fn elements(json: &Json) -> &[Json] {
    json.as_array().map_or(std::slice::from_ref(json), Vec::as_slice)
}
