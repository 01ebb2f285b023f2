//! The credentials file of a tier, which operators write by hand.

use std::collections::BTreeMap;
use std::path::Path;

use admin_wire::class_change::Tier;
use toml::{Spanned, Value};

use super::{line_at, read_text, settings_error};
use crate::Result;

const FORMAT: &str = r#"expected the lines access_key = "...", secret_key = "..." and optionally region = "...""#;

/// Returns the tier at `url` with the credentials in the file at `path`.
pub(crate) fn read_tier(url: &str, path: &Path) -> Result<Tier> {
    let text = read_text(path)?.ok_or_else(|| settings_error(path, &"the file does not exist"))?;
    // Text that was pasted from a web page can contain no-break spaces.
    parse(url, &text.replace('\u{a0}', " ")).map_err(|reason| settings_error(path, &format!("{reason}; {FORMAT}")))
}

/// Parses a credentials file. An error never quotes the file, because any part of it may be the secret key.
fn parse(url: &str, text: &str) -> std::result::Result<Tier, String> {
    let invalid = |error: toml::de::Error| {
        format!("line {} is not valid TOML", line_at(text, error.span().map_or(0, |span| span.start)))
    };
    let settings: BTreeMap<String, Spanned<Value>> = toml::from_str(text).map_err(invalid)?;
    let (mut access_key, mut secret_key, mut region) = (None, None, None);
    for (name, value) in &settings {
        let line = line_at(text, value.span().start);
        let field = match name.as_str() {
            "access_key" => &mut access_key,
            "secret_key" => &mut secret_key,
            "region" => &mut region,
            _ => return Err(format!("line {line} has an unknown setting")),
        };
        let value = value.get_ref().as_str().ok_or_else(|| format!("line {line}: {name} must be in quotes"))?;
        *field = Some(value.trim().to_owned()).filter(|value| !value.is_empty());
    }
    Ok(Tier {
        url: url.to_owned(),
        region,
        access_key: access_key.ok_or("access_key is missing or empty")?,
        secret_key: secret_key.ok_or("secret_key is missing or empty")?,
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use env::UserFiles;

    use super::*;

    #[test]
    fn files_from_any_editor_have_the_same_credentials() {
        let plain = "access_key = \"AK\"\nsecret_key = \"SK\"\nregion = \"eu\"\n";
        let utf16 = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let windows = format!("\u{feff}# Cold\n{plain}").replace('\n', "\r\n");
        let pasted = "region\u{a0}='eu'\n\n  secret_key='SK '\naccess_key = ' AK'";
        for bytes in [plain.into(), utf16, windows.into_bytes(), pasted.into()] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("cold.toml");
            UserFiles.create_new(&path).unwrap().write_all(&bytes).unwrap();
            let Tier { region, access_key, secret_key, .. } = read_tier("http://cold/b", &path).unwrap();
            assert_eq!([region.unwrap(), access_key, secret_key], ["eu", "AK", "SK"], "{bytes:?}");
        }
    }

    #[test]
    fn errors_name_the_line_and_never_the_secret() {
        for (second_line, expected) in [
            ("secret_key = hunter2", "line 2 is not valid TOML"),
            ("secret_key = 20240229", "line 2: secret_key must be in quotes"),
            ("hunter2 = \"\"", "line 2 has an unknown setting"),
            ("[default]", "line 2 has an unknown setting"),
            ("secret_key = \"\"", "secret_key is missing or empty"),
        ] {
            let error = parse("http://cold/b", &format!("access_key = \"AK\"\n{second_line}\n")).err();
            assert_eq!(error.as_deref(), Some(expected));
        }
    }
}
