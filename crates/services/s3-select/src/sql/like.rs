//! The `LIKE` operator. `%` matches any text, and `_` matches one character.

use crate::error::{Code, Result, refuse};
use crate::memory::RECORD_SIZE_MAX;

/// The step limit of a `LIKE` match. The worst case is the text length times the pattern length, which could take
/// minutes.
const STEPS_MAX: usize = 16 * RECORD_SIZE_MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Piece {
    AnyText,
    AnyCharacter,
    Character(char),
}

/// Matches `text` against `pattern`. It backtracks only to the last `%`, which can absorb any text that an earlier one
/// could.
pub(super) fn like(text: &str, pattern: &str, escape: Option<&str>) -> Result<bool> {
    let pieces = pieces(pattern, escape).ok_or(Code::LikeInvalidInputs)?;
    let (mut text, mut pattern, mut retry) = (text.chars(), pieces.iter(), None);
    for _ in 0..STEPS_MAX {
        match pattern.next() {
            Some(Piece::AnyText) if pattern.len() == 0 => return Ok(true),
            Some(Piece::AnyText) => retry = Some((text.clone(), pattern.clone())),
            piece => match (piece, text.next(), &mut retry) {
                (piece, None, _) => return Ok(piece.is_none()),
                (Some(piece), Some(next), _) if [Piece::AnyCharacter, Piece::Character(next)].contains(piece) => {}
                (_, _, None) => return Ok(false),
                (_, _, Some(retry)) => {
                    retry.0.next();
                    (text, pattern) = retry.clone();
                }
            },
        }
    }
    refuse(Code::LikeInvalidInputs, "Matching the LIKE pattern against this string takes too many steps.")
}

fn pieces(pattern: &str, escape: Option<&str>) -> Option<Vec<Piece>> {
    let escape: Option<char> = escape.map(str::parse).transpose().ok()?;
    let (mut characters, mut pieces) = (pattern.chars(), Vec::with_capacity(pattern.len()));
    while let Some(character) = characters.next() {
        pieces.push(match character {
            _ if Some(character) == escape => {
                Piece::Character(characters.next().filter(|next| ['%', '_', character].contains(next))?)
            }
            '%' => Piece::AnyText,
            '_' => Piece::AnyCharacter,
            _ => Piece::Character(character),
        });
    }
    Some(pieces)
}
