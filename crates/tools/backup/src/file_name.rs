//! Recognizes the names of a repository's files. A backup run omits these files, and pruning deletes no others.

use crate::bodies::Bodies;
use crate::pack::PackId;
use crate::point::Point;

/// Returns the restore point number in the file name of a restore point, a pack or a body index, or `None` for any
/// other name.
pub(crate) fn generation(name: &str) -> Option<u64> {
    let name = match name.strip_suffix(".partial") {
        Some(rest) => rest.rsplit_once('.').filter(|(_, random)| is_hexadecimal(random, random.len()))?.0,
        None => name,
    };
    let number = match name.split(['/', '-']).collect::<Vec<_>>()[..] {
        [Point::FOLDER, number] if name == format!("{}/{number}", Point::FOLDER) => number,
        [Bodies::FOLDER, number, random] if is_hexadecimal(random, 32) => {
            (name == format!("{}/{number}-{random}", Bodies::FOLDER)).then_some(number)?
        }
        [PackId::FOLDER, _, number, random] if is_hexadecimal(random, 16) => {
            (name == format!("{}/{}/{number}-{random}", PackId::FOLDER, &random[..2])).then_some(number)?
        }
        _ => return None,
    };
    number.parse().ok().filter(|parsed: &u64| format!("{parsed:010}") == number)
}

fn is_hexadecimal(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}
