//! The compression function of SHA-256 (FIPS 180-4, section 6.2.2), for any number of lanes.

use super::LANES_MAX;
use super::words::{Words, in_lockstep, unroll};
use crate::algorithm::{Block, State};

/// The constants K of the specification.
#[rustfmt::skip]
const ROOTS: [u32; 64] = [
    0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
    0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
    0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
    0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
    0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
    0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
    0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
    0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
];

/// The further operations that the message schedule needs.
pub(super) trait ScheduleWords: Words {
    fn shift_right(self, count: u32) -> Self;

    fn swap_bytes(self) -> Self;
}

/// Implements [`super::Compress`] for SHA-256 with the lanes of `W`.
#[inline(always)]
pub(super) fn compress<W: ScheduleWords>(states: &mut [State], inputs: &[&[Block]]) {
    in_lockstep(
        states,
        inputs,
        #[inline(always)]
        |state: [W; 8], blocks| {
            let mut terms = [W::splat(0); 64];
            schedule(
                blocks,
                &mut terms,
                #[inline(always)]
                |word: W, term| *term = word,
            );
            rounds(
                state,
                &terms,
                #[inline(always)]
                |term| *term,
            )
        },
    );
}

/// Implements [`super::Compress`] for one message. The message schedule does not depend on the state, so the lanes of
/// `W` compute it for consecutive blocks (Gueron and Krasnov, "Parallelizing message schedules", 2012). The rounds run
/// in the first lane of `R`.
#[inline(always)]
pub(super) fn compress_one<W: ScheduleWords, R: Words>(state: &mut State, input: &[Block]) {
    // The extra row lets the table be viewed from the word of any lane, which saves a register in the rounds.
    let mut table = [[0; LANES_MAX]; 65];
    let mut words = [R::splat(0); 8];
    unroll!(index in [0 1 2 3 4 5 6 7] { words[index] = R::splat(state[index]) });
    for group in input.chunks(W::LANES) {
        let blocks: [&Block; LANES_MAX] = std::array::from_fn(|lane| &group[lane.min(group.len() - 1)]);
        let terms = table.first_chunk_mut().expect("the table has a row for each round");
        schedule(
            &blocks,
            terms,
            #[inline(always)]
            |word: W, row| word.write_lanes(row),
        );
        for lane in 0..group.len() {
            let rows = table.as_flattened()[lane..].as_chunks::<LANES_MAX>().0;
            let terms = std::hint::black_box(rows.first_chunk().expect("the table has an extra row"));
            words = rounds(
                words,
                terms,
                #[inline(always)]
                |row| R::splat(row[0]),
            );
        }
    }
    for (word, target) in words.into_iter().zip(state) {
        word.write_lanes(&mut table[0]);
        *target = table[0][0];
    }
}

/// Computes the term W + K of each round, and has `store` write it.
#[inline(always)]
fn schedule<W: ScheduleWords, T>(blocks: &[&Block], terms: &mut [T; 64], store: impl Fn(W, &mut T)) {
    let mut words = [W::splat(0); 16];
    unroll!(quarter in [0 1 2 3] {
        let loaded = W::load(blocks, quarter);
        unroll!(offset in [0 1 2 3] {
            let index = 4 * quarter + offset;
            words[index] = loaded[offset].swap_bytes();
            store(words[index].add(W::splat(ROOTS[index])), &mut terms[index]);
        });
    });
    for start in [16, 32, 48] {
        unroll!(index in [0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15] {
            let (far, near) = (words[(index + 1) % 16], words[(index + 14) % 16]);
            let sigma_0 = rotate_right(far, 7).xor(rotate_right(far, 18)).xor(far.shift_right(3));
            let sigma_1 = rotate_right(near, 17).xor(rotate_right(near, 19)).xor(near.shift_right(10));
            words[index] = words[index].add(sigma_0).add(words[(index + 9) % 16]).add(sigma_1);
            store(words[index].add(W::splat(ROOTS[start + index])), &mut terms[start + index]);
        });
    }
}

/// Runs the 64 rounds on one block of each lane, and returns the next chaining value.
#[inline(always)]
fn rounds<W: Words, T>(before: [W; 8], terms: &[T; 64], read: impl Fn(&T) -> W) -> [W; 8] {
    let mut state = before;
    for terms in terms.as_chunks::<16>().0 {
        unroll!(index in [0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15] { state = round(state, read(&terms[index])) });
    }
    unroll!(index in [0 1 2 3 4 5 6 7] { state[index] = state[index].add(before[index]) });
    state
}

#[inline(always)]
fn round<W: Words>([a, b, c, d, e, f, g, h]: [W; 8], term: W) -> [W; 8] {
    let sum_0 = rotate_right(a, 2).xor(rotate_right(a, 13)).xor(rotate_right(a, 22));
    let sum_1 = rotate_right(e, 6).xor(rotate_right(e, 11)).xor(rotate_right(e, 25));
    let majority = a.and(b.or(c)).or(b.and(c));
    let first = h.add(term).opaque().add(e.choose(f, g)).opaque().add(sum_1);
    [first.add(sum_0.add(majority).opaque()), a, b, c, d.add(first), e, f, g]
}

#[inline(always)]
fn rotate_right<W: Words>(word: W, count: u32) -> W {
    word.rotate_left(32 - count)
}
