//! Parsing of the parameters of IAM and STS requests.

use std::collections::BTreeMap;

use identity::Listing;
use s3_wire::uri::Query;

use crate::error::{CallError, Result};

/// The default and the maximum number of entries per page of an IAM listing.
const PAGE_SIZE: usize = 100;
const PAGE_SIZE_MAX: usize = 1000;

/// Maximum number of elements that are read from a list parameter.
const ELEMENTS_MAX: usize = 1000;

/// The parameters of a request, from its query string and its form body.
pub struct Parameters(BTreeMap<String, String>);

impl Parameters {
    /// Merges the query string and the form. For a repeated parameter, the first occurrence is used.
    pub fn new(query: &Query, form: Query) -> Self {
        let mut all = BTreeMap::new();
        for (name, value) in query.pairs().iter().chain(form.pairs()) {
            all.entry(name.clone()).or_insert_with(|| value.clone());
        }
        Self(all)
    }

    /// Returns the name of the requested IAM or STS action.
    ///
    /// # Errors
    ///
    /// `MissingParameter`.
    pub fn action(&self) -> Result<&str> {
        self.required("Action")
    }

    /// Returns a required parameter.
    ///
    /// # Errors
    ///
    /// `MissingParameter`.
    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        self.optional(name).ok_or_else(|| CallError::missing(name))
    }

    /// Returns a parameter, or `None` if it is missing or empty. Strips a leading byte-order mark, which a policy read
    /// from a file may have.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        let value = self.0.get(name).map(|value| value.strip_prefix('\u{feff}').unwrap_or(value));
        value.filter(|value| !value.is_empty())
    }

    /// Returns an optional parameter as an owned string.
    pub(crate) fn owned(&self, name: &str) -> Option<String> {
        self.optional(name).map(str::to_owned)
    }

    /// Returns a request parameter even if it is empty, for parameters whose empty value is meaningful.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }

    /// Rejects the request if it has one of the unsupported parameters `names`, or a parameter nested under one.
    ///
    /// # Errors
    ///
    /// `ValidationError`.
    pub(crate) fn refuse(&self, names: &[&str]) -> Result<()> {
        let is_below =
            |own: &str, name: &str| own.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
        match names.iter().find(|name| self.0.keys().any(|own| is_below(own, name))) {
            Some(name) => Err(CallError::validation(format!("{name} is not supported by this server."))),
            None => Ok(()),
        }
    }

    /// Parses an optional numeric parameter.
    ///
    /// # Errors
    ///
    /// `ValidationError`.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u32>> {
        let Some(text) = self.optional(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| CallError::validation(format!("{name} is not a number: {text}")))
    }

    /// Returns whether a parameter is `true`, ignoring case.
    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.optional(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the `Path` of a new entity, which defaults to `/`.
    pub(crate) fn path(&self) -> String {
        self.optional("Path").unwrap_or("/").to_owned()
    }

    /// Returns the elements of a list parameter: `NAME.member.1` and so on.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let element = |number: usize| self.0.get(&format!("{name}.member.{number}"));
        (1..=ELEMENTS_MAX).map_while(element).cloned().collect()
    }

    /// Returns one field of each list element: `NAME.member.1.MEMBER` and so on.
    pub(crate) fn members(&self, name: &str, member: &str) -> Vec<String> {
        let element = |number: usize| self.0.get(&format!("{name}.member.{number}.{member}"));
        (1..=ELEMENTS_MAX).map_while(element).cloned().collect()
    }

    /// Parses the ARNs of the managed session policies.
    ///
    /// # Errors
    ///
    /// `ValidationError` for a malformed list or an empty `Policy`, which would leave the session unrestricted.
    pub(crate) fn session_policy_arns(&self) -> Result<Vec<String>> {
        let arns = self.members("PolicyArns", "arn");
        // SDKs send an empty list as the bare name with an empty value.
        let is_given = |(name, value): &(&String, &String)| name.starts_with("PolicyArns") && !value.is_empty();
        if self.0.iter().filter(is_given).count() != arns.len() {
            return Err(CallError::validation("PolicyArns must have the form PolicyArns.member.1.arn."));
        }
        if self.0.contains_key("Policy") && self.optional("Policy").is_none() {
            return Err(CallError::validation("Policy must not be empty."));
        }
        Ok(arns)
    }

    /// Parses the tags: `Tags.member.1.Key`, `Tags.member.1.Value` and so on.
    ///
    /// # Errors
    ///
    /// `ValidationError` for a tag without a value; `InvalidInput` for a duplicate key.
    pub(crate) fn tags(&self) -> Result<BTreeMap<String, String>> {
        let mut tags = BTreeMap::new();
        let (keys, values) = (self.members("Tags", "Key"), self.members("Tags", "Value"));
        if keys.len() != values.len() {
            return Err(CallError::validation("Each tag needs a key and a value."));
        }
        for (key, value) in keys.into_iter().zip(values) {
            if tags.insert(key, value).is_some() {
                let message = "Duplicate tag keys found. Please note that Tag keys are case insensitive.";
                return Err(identity::Error::InvalidInput(message.to_owned()).into());
            }
        }
        Ok(tags)
    }

    /// Parses an enumerated parameter by looking it up in `words`. Returns `None` if it is missing.
    ///
    /// # Errors
    ///
    /// `ValidationError` for an unknown value.
    pub(crate) fn word<T: Copy>(&self, name: &str, words: &[(&str, T)]) -> Result<Option<T>> {
        let Some(text) = self.optional(name) else { return Ok(None) };
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
        let refused = || {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            CallError::validation(format!("{name} must be one of {}, not {text}", words.join(", ")))
        };
        found.map(Some).ok_or_else(refused)
    }

    /// Parses the listing parameters `PathPrefix`, `Marker` and `MaxItems`.
    ///
    /// # Errors
    ///
    /// `ValidationError`.
    pub(crate) fn listing(&self) -> Result<Listing> {
        let limit = match self.number("MaxItems")? {
            None => PAGE_SIZE,
            Some(number) => usize::try_from(number).unwrap_or(usize::MAX),
        };
        if !(1..=PAGE_SIZE_MAX).contains(&limit) {
            return Err(CallError::validation("MaxItems must be between 1 and 1000"));
        }
        let path_prefix = self.optional("PathPrefix").unwrap_or_default().to_owned();
        Ok(Listing { path_prefix, marker: self.owned("Marker"), limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(form: &str) -> Parameters {
        Parameters::new(&Query::default(), Query::parse(form).unwrap())
    }

    #[test]
    fn lists_and_tags_are_numbered() {
        let found = parameters(
            "A.member.1=x&A.member.2=y&A.member.4=z&Tags.member.1.Key=k&Tags.member.1.Value=&Tags.member.2.Key=l\
             &Tags.member.2.Value=v",
        );
        assert_eq!(found.list("A"), ["x", "y"]);
        assert!(found.list("B").is_empty());
        let tags = found.tags().unwrap();
        assert_eq!((tags["k"].as_str(), tags["l"].as_str()), ("", "v"));
        assert!(parameters("Tags.member.1.Key=k").tags().is_err());
        let twice = "Tags.member.1.Key=k&Tags.member.1.Value=1&Tags.member.2.Key=k&Tags.member.2.Value=2";
        assert!(parameters(twice).tags().is_err());
    }

    #[test]
    fn pages_have_a_size() {
        assert_eq!(parameters("").listing().unwrap().limit, 100);
        assert_eq!(parameters("MaxItems=7&Marker=m").listing().unwrap().limit, 7);
        for text in ["0", "1001", "-1", "many"] {
            assert!(parameters(&format!("MaxItems={text}")).listing().is_err(), "{text}");
        }
    }
}
