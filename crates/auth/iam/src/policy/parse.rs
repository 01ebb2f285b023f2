//! Parsing of policy documents (IAM user guide, "Grammar of the IAM JSON policy language").

use super::json::Json;
use super::resource::{Coverage, ResourcePattern, Resources};
use super::{Effect, Policy, PolicyError, Principals, Statement, Statements, Version, principal};
use crate::action::{Action, ActionResource, ActionSet};
use crate::condition::{Condition, ConditionKey, Operator};

/// The size limit of a policy, which depends on where it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyLimit {
    /// The size limit of a managed policy: 6,144 characters.
    Managed,
    /// The size limit of all inline policies of one user together: 2,048 characters.
    InUser,
    /// The size limit of all inline policies of one group together: 5,120 characters.
    InGroup,
    /// The size limit of all inline policies of one role together: 10,240 characters.
    InRole,
    /// The size limit of a session policy passed to STS: 2,048 characters.
    Session,
}

/// Maximum size of a bucket policy, in bytes.
const BUCKET_POLICY_SIZE_MAX: usize = 20 * 1024;

/// Maximum length of a role's trust policy, in characters other than whitespace.
const TRUST_POLICY_LENGTH_MAX: usize = 2048;

impl PolicyLimit {
    /// Returns the policy size limit in characters, excluding whitespace.
    pub const fn length_max(self) -> usize {
        match self {
            Self::Managed => 6144,
            Self::InUser | Self::Session => 2048,
            Self::InGroup => 5120,
            Self::InRole => 10_240,
        }
    }
}

/// The entity that a policy is attached to, which determines its required and allowed elements.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Identity,
    Bucket(&'a str),
    Role,
}

impl Policy {
    /// Parses an identity-based policy, a permissions boundary or a session policy.
    ///
    /// # Errors
    ///
    /// [`PolicyError`] if the document is invalid.
    pub fn of_identity(text: &str, limit: PolicyLimit) -> Result<Self, PolicyError> {
        check_length(text, limit.length_max())?;
        parse(text, Owner::Identity)
    }

    /// Parses the bucket policy of `bucket`. The element `"Dialect": "MinIO"` selects MinIO's dialect.
    ///
    /// # Errors
    ///
    /// [`PolicyError`] if the document is invalid.
    pub fn of_bucket(text: &str, bucket: &str) -> Result<Self, PolicyError> {
        if let Some(parsed) = Self::of_minio_bucket(text, bucket) {
            return parsed;
        }
        if BUCKET_POLICY_SIZE_MAX < text.len() {
            return Err(PolicyError::TooLong);
        }
        parse(text, Owner::Bucket(bucket))
    }

    /// Parses the trust policy of a role.
    ///
    /// # Errors
    ///
    /// [`PolicyError`] if the document is invalid.
    pub fn of_role(text: &str) -> Result<Self, PolicyError> {
        check_length(text, TRUST_POLICY_LENGTH_MAX)?;
        parse(text, Owner::Role)
    }
}

pub(super) fn check_length(text: &str, length_max: usize) -> Result<(), PolicyError> {
    let length = text.chars().filter(|character| !character.is_whitespace()).count();
    if length <= length_max { Ok(()) } else { Err(PolicyError::TooLong) }
}

fn parse(text: &str, owner: Owner<'_>) -> Result<Policy, PolicyError> {
    if !text.trim_start().starts_with('{') {
        return Err(PolicyError::NotAnObject);
    }
    let document = Json::parse(text).map_err(|error| PolicyError::JsonSyntax(error.to_string()))?;
    let members = document.as_object().ok_or(PolicyError::NotAnObject)?;
    let fields = Fields::of(members, &["Version", "Id", "Statement"])?;
    let version = match fields.text("Version")? {
        None | Some("2008-10-17") => Version::Oldest,
        Some("2012-10-17") => Version::Newest,
        Some(_) => return Err(PolicyError::BadVersion),
    };
    let statements = fields.get("Statement").ok_or(PolicyError::MissingField("Statement"))?;
    let statements = statements.elements();
    if statements.is_empty() {
        return Err(PolicyError::NoStatement);
    }
    let reader = Reader { owner, version };
    let statements: Vec<_> = statements.iter().map(|json| reader.statement(json)).collect::<Result<_, _>>()?;
    reader.check_sids(&statements)?;
    Ok(Policy { id: fields.text("Id")?.map(str::to_owned), statements: Statements::Amazon(statements) })
}

/// The fields of a JSON object, checked to have only known names.
struct Fields<'a>(&'a [(String, Json)]);

impl<'a> Fields<'a> {
    fn of(members: &'a [(String, Json)], known: &[&str]) -> Result<Self, PolicyError> {
        match members.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            Some((name, _)) => Err(PolicyError::UnknownField(name.clone())),
            None => Ok(Self(members)),
        }
    }

    fn get(&self, name: &str) -> Option<&'a Json> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    fn text(&self, name: &str) -> Result<Option<&'a str>, PolicyError> {
        self.get(name).map(|value| value.as_text().ok_or(PolicyError::Syntax)).transpose()
    }

    /// Returns whether a statement has only admin actions and no resource. Admin actions apply to the cluster.
    fn omits_admin_resource(&self) -> bool {
        let actions = self.get("Action").and_then(Json::texts);
        self.get("Resource").or(self.get("NotResource")).is_none()
            && actions.is_some_and(|actions| actions.iter().all(|action| action.starts_with("admin:")))
    }

    /// Returns whether an `Allow` statement excludes S3 actions or resources, and names no `s3tables:` action. Tables
    /// are objects, so its wildcards must not open another route to the data that it withholds.
    fn withholds_s3(&self, actions: &ActionSet, resources: &Resources) -> bool {
        let texts = |name| self.get(name).and_then(Json::texts).into_iter().flatten();
        let by_action = self.get("NotAction").is_some()
            && actions.complement().iter().any(|action| action.name().starts_with("s3:"));
        let by_resource = matches!(resources, Resources::AllBut(_))
            && texts("NotResource").any(|arn| {
                arn.split(':').nth(2).is_some_and(|service| service == "s3" || service.contains(['*', '?']))
            });
        (by_action || by_resource) && !texts("Action").any(|text| text.to_ascii_lowercase().starts_with("s3tables:"))
    }

    /// Returns a policy element, such as `Action`, or its `Not` form. Exactly one of the two must be present.
    fn either(&self, name: &'static str, complement: &'static str) -> Result<Either<'a>, PolicyError> {
        match (self.get(name), self.get(complement)) {
            (Some(value), None) => Ok(Either::Only(value)),
            (None, Some(value)) => Ok(Either::AllBut(value)),
            (None, None) => Err(PolicyError::MissingField(name)),
            (Some(_), Some(_)) => Err(PolicyError::Syntax),
        }
    }
}

/// The value of a policy element such as `Action`, or of its `Not` form.
enum Either<'a> {
    Only(&'a Json),
    AllBut(&'a Json),
}

/// Parses the statements of one policy document.
struct Reader<'a> {
    owner: Owner<'a>,
    version: Version,
}

const STATEMENT_FIELDS: [&str; 9] =
    ["Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource", "Condition"];

impl Reader<'_> {
    fn statement(&self, json: &Json) -> Result<Statement, PolicyError> {
        let fields = Fields::of(json.as_object().ok_or(PolicyError::Syntax)?, &STATEMENT_FIELDS)?;
        let effect = match fields.text("Effect")? {
            Some("Allow") => Effect::Allow,
            Some("Deny") => Effect::Deny,
            Some(other) => return Err(PolicyError::BadEffect(other.to_owned())),
            None => return Err(PolicyError::MissingField("Effect")),
        };
        let principals = self.principals(&fields, effect)?;
        let (resources, coverage) = self.resources(&fields)?;
        let actions = self.actions(&fields, effect, coverage)?;
        let spares_tables = effect == Effect::Allow && fields.withholds_s3(&actions, &resources);
        let actions = if spares_tables { actions.without(Action::is_of_tables) } else { actions };
        let conditions = fields.get("Condition").map(|json| self.conditions(json)).transpose()?.unwrap_or_default();
        let sid = fields.text("Sid")?.map(str::to_owned);
        let patterns = fields.get("Action").and_then(Json::texts).unwrap_or_default();
        let names_admin = patterns.into_iter().any(ActionSet::names_admin);
        let has_not_action = fields.get("NotAction").is_some();
        Ok(Statement { sid, effect, principals, actions, names_admin, has_not_action, resources, conditions })
    }

    fn principals(&self, fields: &Fields<'_>, effect: Effect) -> Result<Option<Principals>, PolicyError> {
        let there = fields.get("Principal").or(fields.get("NotPrincipal")).is_some();
        if matches!(self.owner, Owner::Identity) {
            return if there { Err(PolicyError::PrincipalNotAllowed) } else { Ok(None) };
        }
        match fields.either("Principal", "NotPrincipal")? {
            Either::Only(json) => principal::parse(json).map(|entries| Some(Principals::Only(entries))),
            Either::AllBut(_) if effect == Effect::Allow => Err(PolicyError::AllowNotPrincipal),
            Either::AllBut(json) => principal::parse(json).map(|entries| Some(Principals::AllBut(entries))),
        }
    }

    /// Parses the resources of a statement. For a bucket policy, also returns the resource types that they cover.
    fn resources(&self, fields: &Fields<'_>) -> Result<(Resources, Coverage), PolicyError> {
        let everything = Coverage { bucket: true, objects: true };
        if matches!(self.owner, Owner::Role) {
            let there = fields.get("Resource").or(fields.get("NotResource")).is_some();
            return if there {
                Err(PolicyError::ProhibitedField("Resource"))
            } else {
                Ok((Resources::Own, everything))
            };
        }
        if matches!(self.owner, Owner::Identity) && fields.omits_admin_resource() {
            return Ok((Resources::Own, everything));
        }
        match fields.either("Resource", "NotResource")? {
            Either::Only(json) => self.patterns(json).map(|(patterns, coverage)| (Resources::Only(patterns), coverage)),
            Either::AllBut(json) => self.patterns(json).map(|(patterns, _)| (Resources::AllBut(patterns), everything)),
        }
    }

    fn patterns(&self, json: &Json) -> Result<(Vec<ResourcePattern>, Coverage), PolicyError> {
        let texts = json.texts().ok_or(PolicyError::Syntax)?;
        if texts.is_empty() {
            return Err(PolicyError::MissingField("Resource"));
        }
        let mut covered = Coverage::default();
        let mut patterns = Vec::with_capacity(texts.len());
        for text in texts {
            let pattern = match self.owner {
                Owner::Bucket(bucket) => {
                    let (pattern, coverage) = ResourcePattern::parse_in_bucket(text, bucket, self.version)?;
                    covered.bucket |= coverage.bucket;
                    covered.objects |= coverage.objects;
                    pattern
                }
                Owner::Identity | Owner::Role => ResourcePattern::parse(text, self.version)?,
            };
            patterns.push(pattern);
        }
        Ok((patterns, covered))
    }

    fn actions(&self, fields: &Fields<'_>, effect: Effect, coverage: Coverage) -> Result<ActionSet, PolicyError> {
        let (json, all_but) = match fields.either("Action", "NotAction")? {
            Either::Only(json) => (json, false),
            Either::AllBut(json) => (json, true),
        };
        let texts = json.texts().ok_or(PolicyError::Syntax)?;
        if texts.is_empty() {
            return Err(PolicyError::MissingField("Action"));
        }
        let mut named = ActionSet::default();
        for text in texts {
            let set = if effect == Effect::Allow { ActionSet::granted_by(text) } else { ActionSet::denied_by(text) };
            self.check_action(text, &set)?;
            if !all_but && !self.apply(&set, coverage) {
                return Err(PolicyError::ActionDoesNotApply);
            }
            named.extend(set);
            // Denying `s3:*` is meant to close the bucket, so it includes the `stonecrop:` actions. `NotAction` and
            // `Allow` keep their literal meaning.
            if effect == Effect::Deny && !all_but && text.eq_ignore_ascii_case("s3:*") {
                named.extend(ActionSet::matching("stonecrop:*"));
            }
        }
        Ok(match effect {
            Effect::Allow if all_but => named.complement().without_admin(),
            Effect::Deny if all_but => named.complement().without(Action::is_deny_only),
            Effect::Allow | Effect::Deny => named,
        })
    }

    /// Validates an action pattern. A bucket policy must match an S3 action. Other policies may use unknown actions,
    /// which may belong to other services.
    fn check_action(&self, text: &str, set: &ActionSet) -> Result<(), PolicyError> {
        // Earlier releases treat these actions as unknown. All releases must accept the same stored policies.
        let set = set.without(|action| {
            action.is_admin() || action.is_of_tables() || action.is_of_kms() || action == Action::PutCatalog
        });
        match self.owner {
            Owner::Bucket(_) if set.iter().any(|action| action.name().starts_with("s3")) => Ok(()),
            Owner::Bucket(_) => Err(PolicyError::BadAction),
            Owner::Role if set.iter().any(|action| !action.name().starts_with("sts:")) => Err(PolicyError::NotSts),
            Owner::Identity | Owner::Role => {
                let prefaced =
                    text.split_once(':').is_some_and(|(service, name)| !service.is_empty() && !name.is_empty());
                if text == "*" || prefaced { Ok(()) } else { Err(PolicyError::NoVendor) }
            }
        }
    }

    /// Returns whether the statement covers the resource type of at least one of `actions`.
    fn apply(&self, actions: &ActionSet, coverage: Coverage) -> bool {
        let Owner::Bucket(_) = self.owner else { return true };
        actions.iter().any(|action| match action.resource() {
            ActionResource::Bucket => coverage.bucket,
            ActionResource::Object => coverage.objects,
            ActionResource::Other => false,
        })
    }

    fn conditions(&self, json: &Json) -> Result<Vec<Condition>, PolicyError> {
        let mut conditions = Vec::new();
        for (name, keys) in json.as_object().ok_or(PolicyError::Syntax)? {
            let operator = Operator::parse(name).ok_or_else(|| PolicyError::BadOperator(name.clone()))?;
            for (key, expected) in keys.as_object().ok_or(PolicyError::Syntax)? {
                let expected: Option<Vec<String>> = expected.elements().iter().map(expected_text).collect();
                let expected = expected.filter(|texts| !texts.is_empty()).ok_or(PolicyError::Syntax)?;
                let condition = Condition::compile(operator, key, &expected, self.version)?;
                self.check_key(condition.key())?;
                conditions.push(condition);
            }
        }
        Ok(conditions)
    }

    /// Rejects unknown condition keys in a bucket policy. No request has such a key, so the condition could not work as
    /// intended.
    fn check_key(&self, key: &ConditionKey) -> Result<(), PolicyError> {
        let unknown = matches!(key, ConditionKey::Other(_));
        match self.owner {
            Owner::Bucket(_) if unknown => Err(PolicyError::BadConditionKey),
            Owner::Bucket(_) | Owner::Identity | Owner::Role => Ok(()),
        }
    }

    fn check_sids(&self, statements: &[Statement]) -> Result<(), PolicyError> {
        let mut sids: Vec<_> = statements.iter().filter_map(|statement| statement.sid.as_deref()).collect();
        sids.retain(|sid| !sid.is_empty());
        sids.sort_unstable();
        let repeated = sids.windows(2).any(|pair| pair[0] == pair[1]);
        // S3 accepts duplicate `Sid`s in bucket policies, although IAM rejects them.
        let refused = repeated && matches!(self.owner, Owner::Identity | Owner::Role);
        if refused { Err(PolicyError::DuplicateSid) } else { Ok(()) }
    }
}

/// Returns a condition value as text. Numbers and booleans may be written without quotes.
fn expected_text(json: &Json) -> Option<String> {
    match json {
        Json::Text(text) | Json::Bare(text) => Some(text.clone()),
        Json::Null | Json::List(_) | Json::Object(_) => None,
    }
}
