//! Profiles in `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use s3_client::Keys;

use super::{ClientConfig, read_text, settings_error};
use crate::Result;

/// The settings of a profile in `~/.aws`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Profile {
    pub(super) keys: Option<Keys>,
    pub(super) region: Option<String>,
    pub(super) endpoint: Option<String>,
}

/// Returns the AWS profile called `name`, or the default profile.
///
/// # Errors
///
/// Fails if a file cannot be read, or if a named profile does not exist. There is no fallback to the default.
pub(super) fn read(client_config: &ClientConfig, name: Option<&str>) -> Result<Profile> {
    let path = |variable: &str, file: &str| {
        client_config.variable(variable).map_or_else(|| client_config.home().join(".aws").join(file), PathBuf::from)
    };
    let (credentials, config) = (path("AWS_SHARED_CREDENTIALS_FILE", "credentials"), path("AWS_CONFIG_FILE", "config"));
    let wanted = name.unwrap_or("default");
    // In `config`, the section of every profile except the default is called `profile NAME`.
    let titles = [wanted.to_owned(), format!("profile {wanted}")];
    let mut found: Option<BTreeMap<String, String>> = None;
    for path in [&config, &credentials] {
        let text = read_text(path)?.unwrap_or_default();
        for (title, settings) in sections(&text) {
            if titles.contains(&title) {
                found.get_or_insert_default().extend(settings);
            }
        }
    }
    if found.is_none() && name.is_some() {
        return Err(settings_error(
            &credentials,
            &format!("there is no profile {wanted:?} in this file or in {config:?}"),
        ));
    }
    let mut settings = found.unwrap_or_default();
    let mut take = |name: &str| settings.remove(name).filter(|value| !value.is_empty());
    let keys = take("aws_access_key_id").zip(take("aws_secret_access_key"));
    let session_token = take("aws_session_token");
    Ok(Profile {
        keys: keys.map(|(access_key, secret_key)| Keys { access_key, secret_key, session_token }),
        region: take("region"),
        endpoint: take("endpoint_url"),
    })
}

/// Parses the sections of an INI file like Python's `configparser`. A line that is indented further than the preceding
/// setting continues it, and is ignored.
fn sections(text: &str) -> Vec<(String, BTreeMap<String, String>)> {
    let mut sections: Vec<(String, BTreeMap<String, String>)> = Vec::new();
    let mut setting_indent = usize::MAX;
    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        let line = line.trim();
        if line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(title) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            let title = title.split_whitespace().collect::<Vec<_>>().join(" ").replace('"', "");
            sections.push((title, BTreeMap::new()));
            setting_indent = usize::MAX;
        } else if let Some((name, value)) = line.split_once('=')
            && let Some((_, settings)) = sections.last_mut()
            && indent <= setting_indent
        {
            setting_indent = indent;
            // No valid value contains quotes, so surrounding quotes are removed.
            let value = value.trim().trim_matches(['"', '\'']);
            settings.insert(name.trim().to_lowercase(), value.to_owned());
        }
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_are_read_as_people_write_them() {
        let text = "# mine\r\n[default]\r\naws_access_key_id=KEY\r\nAWS_SECRET_ACCESS_KEY = \"a/b+c=\"\r\n\r\n\
                    [profile  other]\n s3 =\n   region = nested\n region = eu-west-1\n; note = none\n";
        let found = sections(text);
        assert_eq!(found[0].0, "default");
        assert_eq!(found[0].1["aws_secret_access_key"], "a/b+c=");
        assert_eq!(found[1].0, "profile other");
        assert_eq!(found[1].1["region"], "eu-west-1");
        assert_eq!(found[1].1.len(), 2);
    }
}
