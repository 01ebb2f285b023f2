//! [`Words`]: the operations that the compression functions need from an instruction set, and their portable forms.
//!
//! Everything is `inline(always)`, so that it is compiled inside each kernel's `target_feature` function.

use super::LANES_MAX;
use crate::algorithm::{Block, State};

/// One 32-bit word for each lane. All operations apply to each lane separately.
///
/// An implementation with SIMD instructions is private to its module. That module uses it only inside functions that
/// require these instructions, so the methods are safe.
pub(super) trait Words: Copy {
    /// The number of lanes.
    const LANES: usize;

    /// Returns `word` in every lane.
    fn splat(word: u32) -> Self;

    /// Takes the first `LANES` words.
    fn from_lanes(words: &[u32]) -> Self;

    /// Overwrites the first `LANES` words.
    fn write_lanes(self, words: &mut [u32]);

    /// Returns the little-endian words `4 * quarter` to `4 * quarter + 3` of the first `LANES` blocks.
    fn load(blocks: &[&Block], quarter: usize) -> [Self; 4];

    /// Adds modulo 2^32.
    fn add(self, other: Self) -> Self;

    fn and(self, other: Self) -> Self;

    fn or(self, other: Self) -> Self;

    fn xor(self, other: Self) -> Self;

    /// Rotates by 1 to 31 bits.
    fn rotate_left(self, count: u32) -> Self;

    /// Returns the same value, but hides its origin from the compiler. The compiler would otherwise reorder a sum so
    /// that more of its terms wait for the previous step.
    fn opaque(self) -> Self;

    #[inline(always)]
    fn not(self) -> Self {
        self.xor(Self::splat(u32::MAX))
    }

    /// Takes the bits of `set` where `self` has a one, and the bits of `clear` elsewhere.
    #[inline(always)]
    fn choose(self, set: Self, clear: Self) -> Self {
        self.and(set.xor(clear)).xor(clear)
    }
}

/// Calls `compress` for each block position of `inputs`, with the first `N` words of each state in one lane. Unused
/// lanes repeat the last message, and their results are discarded.
#[inline(always)]
pub(super) fn in_lockstep<W: Words, const N: usize>(
    states: &mut [State],
    inputs: &[&[Block]],
    compress: impl Fn([W; N], &[&Block]) -> [W; N],
) {
    let last = inputs.len() - 1;
    let mut words = [W::splat(0); N];
    for (index, word) in words.iter_mut().enumerate() {
        *word = W::from_lanes(&std::array::from_fn::<_, LANES_MAX, _>(|lane| states[lane.min(last)][index]));
    }
    let inputs: [&[Block]; LANES_MAX] = std::array::from_fn(|lane| &inputs[lane.min(last)][..inputs[0].len()]);
    for (position, first) in inputs[0].iter().enumerate() {
        let mut blocks = [first; LANES_MAX];
        for lane in 1..W::LANES {
            blocks[lane] = &inputs[lane][position];
        }
        words = compress(words, &blocks);
    }
    for (index, word) in words.into_iter().enumerate() {
        let mut lanes = [0; LANES_MAX];
        word.write_lanes(&mut lanes);
        states.iter_mut().zip(lanes).for_each(|(state, lane)| state[index] = lane);
    }
}

/// Repeats `$body` with `$index` set to each of the listed constants. The compiler does not unroll loops of this size,
/// and only constant rotation counts and array indices are fast.
macro_rules! unroll {
    ($index:ident in [$($value:literal)*] $body:block) => {
        $({
            let $index: usize = $value;
            $body
        })*
    };
}
pub(super) use unroll;

impl Words for u32 {
    const LANES: usize = 1;

    #[inline(always)]
    fn splat(word: u32) -> Self {
        word
    }

    #[inline(always)]
    fn from_lanes(words: &[u32]) -> Self {
        words[0]
    }

    #[inline(always)]
    fn write_lanes(self, words: &mut [u32]) {
        words[0] = self;
    }

    #[inline(always)]
    fn load(blocks: &[&Block], quarter: usize) -> [Self; 4] {
        let words = &blocks[0].as_chunks().0[4 * quarter..];
        [words[0], words[1], words[2], words[3]].map(Self::from_le_bytes)
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        self.wrapping_add(other)
    }

    #[inline(always)]
    fn and(self, other: Self) -> Self {
        self & other
    }

    #[inline(always)]
    fn or(self, other: Self) -> Self {
        self | other
    }

    #[inline(always)]
    fn xor(self, other: Self) -> Self {
        self ^ other
    }

    #[inline(always)]
    fn rotate_left(self, count: u32) -> Self {
        self.rotate_left(count)
    }

    #[inline(always)]
    fn opaque(self) -> Self {
        #[cfg(target_arch = "x86_64")]
        {
            let mut word = self;
            // SAFETY: the template has no instructions.
            unsafe { std::arch::asm!("/* {0:e} */", inout(reg) word, options(pure, nomem, nostack, preserves_flags)) };
            word
        }
        #[cfg(not(target_arch = "x86_64"))]
        self
    }
}

/// Twice the lanes of `W`. The two halves are independent, so the CPU runs one while the other waits for a result.
#[derive(Clone, Copy)]
pub(super) struct Pair<W>(W, W);

impl<W: Words> Words for Pair<W> {
    const LANES: usize = 2 * W::LANES;

    #[inline(always)]
    fn splat(word: u32) -> Self {
        Self(W::splat(word), W::splat(word))
    }

    #[inline(always)]
    fn from_lanes(words: &[u32]) -> Self {
        Self(W::from_lanes(words), W::from_lanes(&words[W::LANES..]))
    }

    #[inline(always)]
    fn write_lanes(self, words: &mut [u32]) {
        self.0.write_lanes(words);
        self.1.write_lanes(&mut words[W::LANES..]);
    }

    #[inline(always)]
    fn load(blocks: &[&Block], quarter: usize) -> [Self; 4] {
        let (low, high) = (W::load(blocks, quarter), W::load(&blocks[W::LANES..], quarter));
        [Self(low[0], high[0]), Self(low[1], high[1]), Self(low[2], high[2]), Self(low[3], high[3])]
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        Self(self.0.add(other.0), self.1.add(other.1))
    }

    #[inline(always)]
    fn and(self, other: Self) -> Self {
        Self(self.0.and(other.0), self.1.and(other.1))
    }

    #[inline(always)]
    fn or(self, other: Self) -> Self {
        Self(self.0.or(other.0), self.1.or(other.1))
    }

    #[inline(always)]
    fn xor(self, other: Self) -> Self {
        Self(self.0.xor(other.0), self.1.xor(other.1))
    }

    #[inline(always)]
    fn rotate_left(self, count: u32) -> Self {
        Self(self.0.rotate_left(count), self.1.rotate_left(count))
    }

    #[inline(always)]
    fn opaque(self) -> Self {
        Self(self.0.opaque(), self.1.opaque())
    }
}
