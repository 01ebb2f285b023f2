//! [`Attributes`]: session tags and source identity, which chained role sessions can inherit (IAM user guide, "Chaining
//! roles with session tags", "Monitor and control actions taken with assumed roles").

use std::collections::BTreeMap;

use iam::Action;
use iam::condition::{ConditionKey, Context, Value, Values};
use identity::Known;

use crate::error::{CallError, Result};
use crate::parameters::Parameters;

/// The tags and source identity of a session that is about to start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) tags: BTreeMap<String, String>,
    /// The keys of the transitive tags, which sessions started by this session inherit.
    pub(crate) transitive: Vec<String>,
    /// The identity of the original caller, which is the same for all sessions of a role chain.
    pub(crate) source_identity: Option<String>,
}

impl Attributes {
    /// Reads the session tags and the source identity from the parameters of an AssumeRole request.
    ///
    /// # Errors
    ///
    /// `ValidationError`, `InvalidInput`.
    pub(crate) fn requested(parameters: &Parameters) -> Result<Self> {
        Ok(Self {
            tags: parameters.tags()?,
            transitive: parameters.list("TransitiveTagKeys"),
            source_identity: parameters.owned("SourceIdentity"),
        })
    }

    /// Adds the transitive tags and the source identity inherited from the caller `known`.
    ///
    /// # Errors
    ///
    /// `InvalidParameterValue` if a requested tag conflicts with an inherited one; `ValidationError` if the request
    /// changes the source identity.
    pub(crate) fn inherit(mut self, known: &Known) -> Result<Self> {
        for (key, value) in known.transitive_tags() {
            if self.tags.keys().any(|own| own.eq_ignore_ascii_case(key)) {
                return Err(CallError::bad_value(
                    "One of the specified transitive tag keys can't be set because it conflicts with a transitive tag key \
                     from the calling session.",
                ));
            }
            self.tags.insert(key.clone(), value.clone());
            self.transitive.push(key.clone());
        }
        match (known.principal.source_identity(), &self.source_identity) {
            (Some(set), Some(other)) if set != other => {
                return Err(CallError::validation("The source identity is already set for this assume role session"));
            }
            (Some(set), _) => self.source_identity = Some(set.to_owned()),
            (None, _) => {}
        }
        Ok(self)
    }

    /// Validates the transitive tag keys and the source identity.
    ///
    /// # Errors
    ///
    /// `InvalidParameterValue` for a transitive key without a tag; `ValidationError` for a malformed source identity.
    pub(crate) fn check(&self) -> Result<()> {
        let has_tag = |key: &String| self.tags.keys().any(|own| own.eq_ignore_ascii_case(key));
        if !self.transitive.iter().all(has_tag) {
            return Err(CallError::bad_value(
                "The specified transitive tag key must be included in the requested tags.",
            ));
        }
        self.source_identity
            .as_deref()
            .map_or(Ok(()), |identity| super::session::check_name("SourceIdentity", identity))
    }

    /// Returns the actions that the trust policy must allow: `action`, and those required to set the session's tags and
    /// source identity.
    pub(crate) fn actions(&self, action: Action) -> Vec<Action> {
        let added =
            [(!self.tags.is_empty(), Action::TagSession), (self.source_identity.is_some(), Action::SetSourceIdentity)];
        let added = added.into_iter().filter(|(needed, _)| *needed).map(|(_, action)| action);
        std::iter::once(action).chain(added).collect()
    }
}

/// A condition context for trust policies, which adds the tags and the source identity of the requested session.
pub(crate) struct SessionContext<'a, C> {
    pub(crate) call: C,
    pub(crate) attributes: &'a Attributes,
}

impl<C: Context> Context for SessionContext<'_, C> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        let Attributes { tags, transitive, source_identity } = self.attributes;
        match key {
            ConditionKey::RequestTag(name) => {
                let found = tags.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
                Values::of_text(found.map(|(_, value)| value.as_str()))
            }
            ConditionKey::TagKeys => texts(tags.keys()),
            ConditionKey::TransitiveTagKeys => texts(transitive.iter()),
            ConditionKey::RequestedSourceIdentity => Values::of_text(source_identity.as_deref()),
            key => self.call.values(key),
        }
    }
}

fn texts<'a>(texts: impl Iterator<Item = &'a String>) -> Values<'a> {
    Values::Many(texts.map(|text| Value::Text(text.as_str().into())).collect())
}
