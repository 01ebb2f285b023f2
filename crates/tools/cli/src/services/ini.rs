//! The INI dialect of `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;

/// The settings of one section. A nested setting is called `PARENT.NAME`, as in `aws configure set`.
pub(super) type Section = BTreeMap<String, String>;

/// Parses the sections of an INI file like Python's `configparser`. Lines that are indented further than a preceding
/// setting without a value are nested in it. Those below `credential_process` continue its command.
pub(super) fn sections(text: &str) -> Vec<(String, Section)> {
    let mut sections: Vec<(String, Section)> = Vec::new();
    let mut parent: Option<(String, usize)> = None;
    // Text that was pasted from a web page can contain no-break spaces.
    for line in text.replace('\u{a0}', " ").split(['\r', '\n']) {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(title) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            let title = title.split_whitespace().collect::<Vec<_>>().join(" ").replace(['"', '\''], "");
            sections.push((title, Section::new()));
            parent = None;
            continue;
        }
        let Some((_, section)) = sections.last_mut() else { continue };
        let above = parent.as_ref().filter(|(_, own)| *own < indent).map(|(name, _)| name.as_str());
        match (above, setting(line)) {
            (Some(COMMAND), _) => section.entry(COMMAND.to_owned()).or_default().extend([" ", line]),
            (Some(above), Some((name, value))) => drop(section.insert(format!("{above}.{name}"), value)),
            (None, Some((name, value))) => {
                parent = (value.is_empty() || name == COMMAND).then(|| (name.clone(), indent));
                section.insert(name, value);
            }
            (_, None) => {}
        }
    }
    sections
}

/// The only setting in which quotes have a meaning. Around other values they are removed.
const COMMAND: &str = "credential_process";

fn setting(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(['=', ':'])?;
    let (name, value) = (name.trim().to_lowercase(), value.trim());
    let value = if name == COMMAND { value } else { value.trim_matches(['"', '\'']) };
    Some((name, value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# mine\r\n[default]\r\naws_access_key_id: KEY\r\nAWS_SECRET_ACCESS_KEY = \"a/b+c=\"\r\n\r\n\
                        [profile  other]\n s3 =\n   region = nested\n region = eu-west-1\n; note = none\n\
                        credential_process = \"/my tools/keys\"\n  --for='a b'\n";

    #[test]
    fn profiles_are_read_as_people_write_them() {
        let [(first, default), (second, other)] = <[_; 2]>::try_from(sections(TEXT)).unwrap();
        assert_eq!([first, second], ["default", "profile other"]);
        assert_eq!([&default["aws_access_key_id"], &default["aws_secret_access_key"]], ["KEY", "a/b+c="]);
        assert_eq!([&other["region"], &other["s3.region"]], ["eu-west-1", "nested"]);
        assert_eq!(other[COMMAND], "\"/my tools/keys\" --for='a b'");
        assert_eq!(other.len(), 4);
    }

    #[test]
    fn damage_does_not_reach_the_next_section() {
        for at in 0..TEXT.len() {
            for inserted in ["", "[", "]", "=", "\n ", "\r", "\0", "\u{2003}é"] {
                let found = sections(&format!("{}{inserted}{}[next]\n  a=b", &TEXT[..at], &TEXT[at..]));
                assert_eq!(found.last().unwrap().1["a"], "b", "{at} {inserted:?}");
            }
        }
    }
}
