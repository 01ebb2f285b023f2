//! Parameters of calls.

use std::collections::BTreeMap;

use identity::Listing;
use s3_wire::uri::Query;

use crate::error::{CallError, Result};

/// Entries of a page if nothing is said, and most that one can ask for.
const PAGE_SIZE: usize = 100;
const PAGE_SIZE_MAX: usize = 1000;

/// Most elements of a list.
const ELEMENTS_MAX: usize = 1000;

/// The parameters of a call, from its form and its query.
pub struct Parameters(BTreeMap<String, String>);

impl Parameters {
    /// What the query and the form say; of a parameter that is there twice the first counts.
    pub fn new(query: &Query, form: Query) -> Self {
        let mut all = BTreeMap::new();
        for (name, value) in query.pairs().iter().chain(form.pairs()) {
            all.entry(name.clone()).or_insert_with(|| value.clone());
        }
        Self(all)
    }

    /// The name of the action.
    ///
    /// # Errors
    ///
    /// `MissingParameter`.
    pub fn action(&self) -> Result<&str> {
        self.required("Action")
    }

    /// A parameter that must be there.
    ///
    /// # Errors
    ///
    /// `MissingParameter`.
    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        self.optional(name).ok_or_else(|| CallError::missing(name))
    }

    /// A parameter; an empty one counts as missing. A policy out of a file may begin with the byte-order mark of that.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        let value = self.0.get(name).map(|value| value.strip_prefix('\u{feff}').unwrap_or(value));
        value.filter(|value| !value.is_empty())
    }

    /// A parameter as an owned text.
    pub(crate) fn owned(&self, name: &str) -> Option<String> {
        self.optional(name).map(str::to_owned)
    }

    /// A parameter that means something when it is empty, too.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }

    /// Refuses parameters, and what stands below them, that ask for what this server does not do.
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

    /// A parameter that is a number.
    ///
    /// # Errors
    ///
    /// `ValidationError`.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u32>> {
        let Some(text) = self.optional(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| CallError::validation(format!("{name} is not a number: {text}")))
    }

    /// A parameter that is `true` or `false`.
    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.optional(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The path of something new.
    pub(crate) fn path(&self) -> String {
        self.optional("Path").unwrap_or("/").to_owned()
    }

    /// The elements of a list, `NAME.member.1` and so on.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let element = |number: usize| self.0.get(&format!("{name}.member.{number}"));
        (1..=ELEMENTS_MAX).map_while(element).cloned().collect()
    }

    /// One member of each element of a list, `NAME.member.1.MEMBER` and so on.
    pub(crate) fn members(&self, name: &str, member: &str) -> Vec<String> {
        let element = |number: usize| self.0.get(&format!("{name}.member.{number}.{member}"));
        (1..=ELEMENTS_MAX).map_while(element).cloned().collect()
    }

    /// `Tags.member.1.Key` and so on.
    ///
    /// # Errors
    ///
    /// `ValidationError` for a tag without value, `InvalidInput` for one that is there twice.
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

    /// One of a few words; `None` when it is missing.
    ///
    /// # Errors
    ///
    /// `ValidationError` for another word.
    pub(crate) fn word<T: Copy>(&self, name: &str, words: &[(&str, T)]) -> Result<Option<T>> {
        let Some(text) = self.optional(name) else { return Ok(None) };
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
        let refused = || {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            CallError::validation(format!("{name} must be one of {}, not {text}", words.join(", ")))
        };
        found.map(Some).ok_or_else(refused)
    }

    /// Which page is wanted.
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
