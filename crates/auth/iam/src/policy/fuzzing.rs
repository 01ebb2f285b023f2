//! Fuzz targets that check arbitrary policies against invariants, and patterns against a reference matcher.

use std::net::IpAddr;

use serde_json::{Value as Json, json};

use super::minio::template;
use super::{Pattern, Policy, PolicyError, PolicyLimit, Resource};
use crate::condition::{ConditionKey, Context, NoContext, Value, Values};
use crate::{
    AccessRequest, Account, Action, IdentityPolicies, ObjectOwnership, Principal, PublicAccessBlock, ResourcePolicies,
    evaluate,
};

/// The actions and resources for which each fuzzed policy is evaluated.
const QUERIES: [(Action, Resource<'static>); 5] = [
    (Action::GetObject, Resource::S3("photos/team/ann/a.jpg")),
    (Action::PutObject, Resource::S3("photos/a")),
    (Action::ListBucket, Resource::S3("photos")),
    (Action::PutBucketPolicy, Resource::S3("photos")),
    (Action::AssumeRole, Resource::Arn("arn:aws:iam::123456789012:role/r")),
];

/// A request context with values for common condition keys.
struct Rich {
    /// The value of every object tag, or `None` if the object has no tags.
    tag: Option<&'static str>,
}

impl Context for Rich {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        match key {
            ConditionKey::SourceIp => Values::One(Value::Address(IpAddr::from([10, 1, 2, 3]))),
            ConditionKey::CurrentTime => Values::One(Value::Time(1_700_000_000_000)),
            ConditionKey::SecureTransport => Values::One(Value::Flag(true)),
            ConditionKey::MaxKeys => Values::One(Value::Number(100)),
            ConditionKey::UserAgent => Values::of_text(Some("aws-cli/2.17")),
            ConditionKey::Prefix => Values::of_text(Some("team/")),
            ConditionKey::RequestObjectTagKeys => Values::Many(vec![Value::text("a"), Value::text("b")]),
            ConditionKey::ExistingObjectTag(_) => Values::of_text(self.tag),
            _ => Values::Missing,
        }
    }
}

/// The type of entity that a policy is attached to.
#[derive(Clone, Copy)]
enum Home {
    Bucket,
    Identity,
    MinioIdentity,
    Role,
}

impl Home {
    fn parse(self, text: &str) -> Result<Policy, PolicyError> {
        match self {
            Self::Bucket => Policy::of_bucket(text, "photos"),
            Self::Identity => Policy::of_identity(text, PolicyLimit::InRole),
            Self::MinioIdentity => Policy::of_minio(text),
            Self::Role => Policy::of_role(text),
        }
    }

    /// Returns whether `policy` alone allows `principal` to perform `query`.
    fn allows(
        self,
        policy: &Policy,
        principal: &Principal,
        query: (Action, Resource<'_>),
        context: &dyn Context,
    ) -> bool {
        let request = AccessRequest { principal, action: query.0, resource: query.1, context };
        let granted = [std::sync::Arc::new(policy.clone())];
        let owner = Account::root();
        let of_resource = ResourcePolicies {
            owner: owner.canonical_id(),
            policy: Some(policy),
            acl: None,
            object_acl: None,
            ownership: ObjectOwnership::BucketOwnerEnforced,
            block: PublicAccessBlock::default(),
            origins: &[],
            origin_policies: &[],
            origin_tags: &[],
            is_deleted: false,
        };
        match self {
            Self::Identity | Self::MinioIdentity => {
                evaluate(&request, &IdentityPolicies { granted: &granted, ..IdentityPolicies::default() }, None)
            }
            Self::Bucket | Self::Role => evaluate(&request, &IdentityPolicies::default(), Some(&of_resource)),
        }
        .is_allowed()
    }
}

fn principals() -> [Principal; 3] {
    let account = Account::root();
    [Principal::anonymous(), Principal::user(&account, "/", "ann", "AIDAANN"), Principal::root(&account)]
}

/// Parses `input` as a bucket policy, an identity-based policy and a trust policy, and checks each valid result.
///
/// * Reordering the statements does not change any decision.
/// * Adding a statement that denies everything leaves nothing allowed.
/// * Removing the `Deny` statements does not allow less.
/// * A non-public policy does not allow an anonymous request without context values.
/// * A policy whose decision depends on object tags reports that it needs them.
pub fn policy(input: &[u8]) {
    let Ok(text) = std::str::from_utf8(input) else { return };
    for home in [Home::Bucket, Home::Identity, Home::MinioIdentity, Home::Role] {
        if let Ok(policy) = home.parse(text) {
            check(home, &policy, text);
        }
    }
}

fn check(home: Home, policy: &Policy, text: &str) {
    let document: Json = serde_json::from_str(text).expect("a policy is JSON");
    let statements = document["Statement"].as_array().cloned().unwrap_or_else(|| vec![document["Statement"].clone()]);
    let with = |statements: Vec<Json>| {
        let mut document = document.clone();
        document["Statement"] = Json::Array(statements);
        // With the changed statements the policy may exceed its size limit, so a parse error is not a failure.
        home.parse(&document.to_string()).ok()
    };
    let reversed = with(statements.iter().rev().cloned().collect());
    let denied = with([statements.clone(), vec![denial(home)]].concat());
    let lenient = with(statements.into_iter().filter(|statement| statement["Effect"] != "Deny").collect());
    let contexts: [&dyn Context; 3] = [&NoContext, &Rich { tag: None }, &Rich { tag: Some("blue") }];
    for principal in &principals() {
        for query in QUERIES {
            let allows = |policy: &Policy| contexts.map(|context| home.allows(policy, principal, query, context));
            let allowed = allows(policy);
            if let Some(reversed) = &reversed {
                assert_eq!(allows(reversed), allowed, "statement order changed the decision: {query:?} {text}");
            }
            let reached = match (home, query) {
                (Home::Bucket, _) if policy.is_minio() && !principal.is_anonymous() => false,
                (Home::Bucket, (action, Resource::S3(_))) => !principal.is_root() || action != Action::PutBucketPolicy,
                (Home::Role, (_, resource)) => matches!(resource, Resource::Arn(_)),
                (Home::Bucket, _) => false,
                (Home::Identity | Home::MinioIdentity, _) => true,
            };
            if let Some(denied) = denied.as_ref().filter(|_| reached) {
                assert_eq!(allows(denied), [false; 3], "everything is denied: {query:?} {text}");
            }
            if let Some(lenient) = &lenient {
                let less = allows(lenient).into_iter().zip(allowed).any(|(lenient, allowed)| allowed && !lenient);
                assert!(!less, "without denials: {query:?} {text}");
            }
            // An anonymous caller never has an identity-based policy, so only the other policy types must count as
            // public.
            let open = principal.is_anonymous() && !matches!(home, Home::Identity | Home::MinioIdentity) && allowed[0];
            assert!(!open || policy.is_public(), "not public: {query:?} {text}");
            let of_object = |key: &ConditionKey| matches!(key, ConditionKey::ExistingObjectTag(_));
            assert!(allowed[1] == allowed[2] || policy.needs(query.0, of_object), "needs tags: {query:?} {text}");
        }
    }
}

/// Returns a policy statement that denies everything.
fn denial(home: Home) -> Json {
    match home {
        Home::Bucket => json!({
            "Effect": "Deny", "Principal": "*", "Action": "*",
            "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"],
        }),
        Home::Identity | Home::MinioIdentity => json!({"Effect": "Deny", "Action": "*", "Resource": "*"}),
        Home::Role => json!({"Effect": "Deny", "Principal": "*", "Action": "sts:*"}),
    }
}

/// Splits `input` into a line with a glob pattern and a text, and matches the text against the pattern.
///
/// The result must equal that of a reference matcher, which uses dynamic programming.
pub fn pattern(input: &[u8]) {
    let Some((pattern, text)) = std::str::from_utf8(input).ok().and_then(|input| input.split_once('\n')) else {
        return;
    };
    let expected = matches(pattern, text);
    assert_eq!(Pattern::glob(pattern).matches(text, &NoContext), expected, "{pattern:?} {text:?}");
    if text.is_ascii() {
        assert_eq!(template::matches(&template::encode(pattern), text), expected, "{pattern:?} {text:?}");
    }
    if !pattern.contains("${") {
        assert_eq!(Pattern::glob_with_variables(pattern).matches(text, &NoContext), expected, "{pattern:?} {text:?}");
    }
    assert_eq!(Pattern::literal(pattern).matches(text, &NoContext), pattern == text);
    let escaped = pattern.replace('$', "${$}").replace('*', "${*}").replace('?', "${?}");
    assert_eq!(
        Pattern::glob_with_variables(&escaped).matches(text, &NoContext),
        pattern == text,
        "{escaped:?} {text:?}"
    );
}

fn matches(pattern: &str, text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    // `fits[n]` is whether the pattern so far matches the first `n` characters.
    let mut fits: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
    for letter in pattern.chars() {
        if letter == '*' {
            let mut any = false;
            for fits in &mut fits {
                any |= *fits;
                *fits = any;
            }
            continue;
        }
        for length in (1..fits.len()).rev() {
            fits[length] = fits[length - 1] && (letter == '?' || letter == text[length - 1]);
        }
        fits[0] = false;
    }
    fits[text.len()]
}
