//! Fuzz targets: functions that take arbitrary client input and panic if an invariant is violated.
//!
//! Each target is defined next to the code that it tests. `fuzz/` runs them with libFuzzer. The test below replays the
//! saved corpus.

pub use crate::authenticate::fuzzing::signature;
pub use crate::decode::archive::fuzzing::archive;
pub use crate::decode::form::fuzzing::{form, form_policy};
pub use crate::operate::fuzzing::document;
pub use crate::request::body::fuzzing::chunks;

#[cfg(test)]
mod tests {
    use super::*;

    type Check = fn(&[u8]);

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
    fn what_was_kept_holds() {
        let targets: [(&str, Check); 6] = [
            ("archive", archive),
            ("chunks", chunks),
            ("form", form),
            ("form_policy", form_policy),
            ("signature", signature),
            ("xml", document),
        ];
        for (name, check) in targets {
            let folder = format!("{}/../../../fuzz/corpus/{name}", env!("CARGO_MANIFEST_DIR"));
            let mut count = 0;
            for entry in std::fs::read_dir(&folder).expect("every target has a corpus") {
                let path = entry.unwrap().path();
                println!("{}", path.display());
                check(&std::fs::read(path).unwrap());
                count += 1;
            }
            assert!(0 < count, "{folder} is empty");
        }
    }
}
