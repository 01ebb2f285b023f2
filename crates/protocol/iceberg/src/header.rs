//! The members that tables and views share, and their updates.

use std::collections::BTreeMap;

use crate::Fresh;
use crate::error::{Result, ensure, invalid};
use crate::json::{Json, Object};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Header {
    pub(crate) format_version: i64,
    pub(crate) uuid: String,
    pub(crate) location: String,
    pub(crate) properties: BTreeMap<String, String>,
}

impl Header {
    pub(crate) fn new(format_version: i64, fresh: &Fresh) -> Self {
        Self { format_version, uuid: fresh.uuid.clone(), location: fresh.location.clone(), properties: BTreeMap::new() }
    }

    pub(crate) fn take(document: &mut Object<'_>, uuid_member: &str, format_version_max: i64) -> Result<Self> {
        let format_version = document.take_int("format-version")?;
        check_format_version(format_version, format_version_max)?;
        let uuid = document.take(uuid_member)?.as_str(uuid_member)?.to_owned();
        ensure!(is_uuid(&uuid), "{uuid_member} is not a UUID: {uuid}");
        let location = document.take("location")?.as_str("location")?.trim_end_matches('/').to_owned();
        ensure!(!location.is_empty(), "the location is empty");
        let mut header = Self { format_version, uuid, location, properties: BTreeMap::new() };
        header.set_properties(document, "properties")?;
        document.remove("properties");
        Ok(header)
    }

    pub(crate) fn write<'a>(&'a self, document: &mut Object<'a>, uuid_member: &'a str) {
        document.set_integer("format-version", self.format_version);
        document.set(uuid_member, Json::string(&self.uuid));
        document.set("location", Json::string(&self.location));
        let properties = self.properties.iter().map(|(key, value)| (key.into(), Json::string(value)));
        document.set("properties", Json::Object(Object::new(properties.collect())));
    }

    pub(crate) fn update(&mut self, action: &str, update: &Object<'_>, format_version_max: i64) -> Result<()> {
        match action {
            "assign-uuid" => {
                let uuid = update.str("uuid")?;
                ensure!(uuid.eq_ignore_ascii_case(&self.uuid), "the UUID cannot change from {} to {uuid}", self.uuid);
            }
            "set-location" => {
                let (old, new) = (&self.location, update.str("location")?.trim_end_matches('/'));
                ensure!(old == new, "the location cannot change from {old} to {new}");
            }
            "upgrade-format-version" => {
                let (old, new) = (self.format_version, update.int("format-version")?);
                check_format_version(new, format_version_max)?;
                ensure!(old <= new, "Cannot downgrade v{old} table to v{new}");
                self.format_version = new;
            }
            "set-properties" => {
                update.value("updates")?;
                self.set_properties(update, "updates")?;
            }
            "remove-properties" => {
                for key in update.array("removals")? {
                    self.properties.remove(key.as_str("removals")?);
                }
            }
            _ => return Err(invalid!("unknown update: {action}")),
        }
        Ok(())
    }

    pub(crate) fn set_properties(&mut self, source: &Object<'_>, member: &str) -> Result<()> {
        for (key, value) in source.string_map(member)? {
            self.properties.insert(key.to_owned(), value.to_owned());
        }
        Ok(())
    }

    pub(crate) fn int_property(&self, key: &str) -> Result<Option<i32>> {
        let Some(value) = self.properties.get(key) else { return Ok(None) };
        value.parse().map(Some).map_err(|_| invalid!("the property {key} must be a 32-bit integer, but is {value}"))
    }
}

pub(crate) fn check_format_version(version: i64, max: i64) -> Result<()> {
    ensure!((1..=max).contains(&version), "Unsupported format version: v{version} (supported: v{max})");
    Ok(())
}

pub(crate) fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
