//! The compression function of MD5 (RFC 1321, section 3.4), for any number of lanes.
//!
//! Each of the 64 steps needs the result `b` of the previous one, so the latency of a step determines the speed. All
//! terms that do not depend on `b` are therefore added first.

use super::words::{Words, in_lockstep, unroll};
use crate::algorithm::{Block, State};

/// The table T of the specification.
#[rustfmt::skip]
const SINES: [u32; 64] = [
    0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
    0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
    0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
    0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
    0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
    0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
    0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
    0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
];

/// The rotation counts of each round, which repeat every four steps.
const ROTATIONS: [[u32; 4]; 4] = [[7, 12, 17, 22], [5, 9, 14, 20], [4, 11, 16, 23], [6, 10, 15, 21]];

/// Implements [`super::Compress`] for MD5 with the lanes of `W`.
#[inline(always)]
pub(super) fn compress<W: Words>(states: &mut [State], inputs: &[&[Block]]) {
    in_lockstep(
        states,
        inputs,
        #[inline(always)]
        |state: [W; 4], blocks| {
            compress_block(
                state,
                #[inline(always)]
                |quarter| W::load(blocks, quarter),
            )
        },
    );
}

/// Implements [`super::Compress`] for one message, which every lane of `W` repeats. That needs no transposition.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
pub(super) fn compress_one<W: Words>(states: &mut [State], inputs: &[&[Block]]) {
    in_lockstep(
        states,
        inputs,
        #[inline(always)]
        |state: [W; 4], blocks| {
            compress_block(
                state,
                #[inline(always)]
                |quarter| {
                    let words = u32::load(blocks, quarter);
                    [W::splat(words[0]), W::splat(words[1]), W::splat(words[2]), W::splat(words[3])]
                },
            )
        },
    );
}

/// Compresses the block whose quarters `load` returns.
#[inline(always)]
fn compress_block<W: Words>(before: [W; 4], load: impl Fn(usize) -> [W; 4]) -> [W; 4] {
    let (mut state, mut message) = (before, [W::splat(0); 16]);
    unroll!(quarter in [0 1 2 3] {
        message[4 * quarter..][..4].copy_from_slice(&load(quarter));
        unroll!(offset in [0 1 2 3] { state = step(state, &message, 4 * quarter + offset) });
    });
    unroll!(group in [4 5 6 7 8 9 10 11 12 13 14 15] {
        unroll!(offset in [0 1 2 3] { state = step(state, &message, 4 * group + offset) });
    });
    [before[0].add(state[0]), before[1].add(state[1]), before[2].add(state[2]), before[3].add(state[3])]
}

#[inline(always)]
fn step<W: Words>([a, b, c, d]: [W; 4], message: &[W; 16], number: usize) -> [W; 4] {
    let round = number / 16;
    let word = message[[number, 5 * number + 1, 3 * number + 5, 7 * number][round] % 16];
    let early = a.add(word).add(W::splat(SINES[number]));
    let sum = match round {
        0 => early.opaque().add(b.choose(c, d)),
        // The two terms of the function G have no bit in common, so they can be added separately.
        1 => early.add(c.and(d.not())).opaque().add(b.and(d)),
        2 => early.opaque().add(b.xor(c.xor(d).opaque())),
        _ => early.opaque().add(c.xor(b.or(d.not()))),
    };
    [d, b.add(sum.rotate_left(ROTATIONS[round][number % 4])).opaque(), b, c]
}
