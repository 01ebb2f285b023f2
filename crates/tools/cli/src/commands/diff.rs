//! The `diff` command, which lists the differences between two folders or prefixes.

use s3_client::printable;
use serde::Serialize;

use crate::bulk::compare::{Comparison, Pair};
use crate::bulk::content::is_same_content;
use crate::bulk::tree::Leaves;
use crate::commands::copy::inside;
use crate::commands::sync::{bucket_or_folder, check_readable};
use crate::services::place::Place;
use crate::terminal::output::Topic;
use crate::{Error, Result, Shell};

/// The property by which `diff` compares two files or objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compared {
    /// The size.
    Size,
    /// The content.
    Content,
}

#[derive(Serialize)]
struct Difference<'a> {
    status: &'static str,
    difference: char,
    key: &'a str,
    /// The size of the file or object in the first and in the second compared folder.
    sizes: [Option<u64>; 2],
    /// The absolute paths or URLs in both folders.
    urls: [String; 2],
}

impl Shell {
    /// Prints the differences between two folders, and returns their number. `<` marks a name that is only in the first
    /// folder, `>` one that is only in the second, and `!` one that differs.
    ///
    /// # Errors
    ///
    /// Fails like [`Shell::sync`]. Returns [`Error::Nothing`] if both trees are empty and one is a prefix, which may be
    /// mistyped.
    pub(crate) async fn diff(&self, first: &str, second: &str, compared: Compared) -> Result<u64> {
        let [first, second] = [first, second].map(|text| Place::parse(&self.services, text));
        let first = bucket_or_folder(self.services.or_bucket(first?).await)?;
        let second = bucket_or_folder(self.services.or_bucket(second?).await)?;
        [&first, &second].into_iter().try_for_each(check_readable)?;
        let leaves = [&first, &second].map(|place| Some(Leaves::of(&self.env, place)));
        let [one, other] = leaves;
        let mut comparison = Comparison::new(one, other);
        let (mut count, mut is_empty) = (0, true);
        while let Some(pair) = comparison.next().await {
            is_empty = false;
            let (sign, name, sizes) = match pair {
                Err(error) if error.is_of_one_file() => {
                    self.output.fail(&error);
                    continue;
                }
                Err(error) => return Err(error),
                Ok(Pair::First(leaf)) => ('<', leaf.name, [Some(leaf.size), None]),
                Ok(Pair::Second(leaf)) => ('>', leaf.name, [None, Some(leaf.size)]),
                Ok(Pair::Both(leaf, other)) => {
                    let places = [inside(&first, &leaf.name), inside(&second, &leaf.name)];
                    let is_same = leaf.size == other.size
                        && (compared == Compared::Size || is_same_content(self, &places[0], &places[1]).await?);
                    if is_same {
                        continue;
                    }
                    ('!', leaf.name, [Some(leaf.size), Some(other.size)])
                }
            };
            count += 1;
            let urls = [&first, &second].map(|folder| inside(folder, &name).url());
            let event = Difference { status: "success", difference: sign, key: &name, sizes, urls };
            self.output.report_as(Topic::Difference, &event, || format!("{sign} {}", printable(&name)))?;
        }
        let is_prefix = |place: &&Place| matches!(place, Place::Remote(remote) if !remote.key.is_empty());
        match [&first, &second].into_iter().find(is_prefix) {
            Some(Place::Remote(prefix)) if is_empty => Err(Error::Nothing { name: prefix.as_folder().shown() }),
            _ => Ok(count),
        }
    }
}
