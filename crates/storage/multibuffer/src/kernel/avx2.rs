//! The kernels with eight lanes in a register of 256 bits.
//!
//! They are compiled twice. With AVX-512VL, the compiler turns each rotation and each Boolean function of three words
//! into one instruction.

use std::arch::asm;
use std::arch::x86_64::*;

use super::sha256::ScheduleWords;
use super::words::{Pair, Words};
use super::{md5, sha256};
use crate::algorithm::{Block, State};

/// The distance at which messages are prefetched, in bytes. The CPU cannot look ahead by a whole block's instructions.
const PREFETCH_DISTANCE: usize = 256;

/// Returns whether this CPU can run the kernels whose names lack `vl`.
pub(super) fn is_available() -> bool {
    is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi1") && is_x86_feature_detected!("bmi2")
}

#[target_feature(enable = "avx2")]
pub(super) fn md5(states: &mut [State], inputs: &[&[Block]]) {
    md5::compress::<Words8>(states, inputs);
}

#[target_feature(enable = "avx2")]
pub(super) fn md5_pair(states: &mut [State], inputs: &[&[Block]]) {
    md5::compress::<Pair<Words8>>(states, inputs);
}

#[target_feature(enable = "avx2,avx512f,avx512vl")]
pub(super) fn md5_vl(states: &mut [State], inputs: &[&[Block]]) {
    md5::compress::<Words8>(states, inputs);
}

#[target_feature(enable = "avx2,avx512f,avx512vl")]
pub(super) fn md5_one_vl(states: &mut [State], inputs: &[&[Block]]) {
    md5::compress_one::<Words8>(states, &inputs[..1]);
}

#[target_feature(enable = "avx2,bmi1,bmi2")]
pub(super) fn sha256_one(states: &mut [State], inputs: &[&[Block]]) {
    sha256::compress_one::<Words8, u32>(&mut states[0], inputs[0]);
}

#[target_feature(enable = "avx2,avx512f,avx512vl")]
pub(super) fn sha256_one_vl(states: &mut [State], inputs: &[&[Block]]) {
    sha256::compress_one::<Words8, Words8>(&mut states[0], inputs[0]);
}

#[target_feature(enable = "avx2")]
pub(super) fn sha256(states: &mut [State], inputs: &[&[Block]]) {
    sha256::compress::<Words8>(states, inputs);
}

#[target_feature(enable = "avx2,avx512f,avx512vl")]
pub(super) fn sha256_vl(states: &mut [State], inputs: &[&[Block]]) {
    sha256::compress::<Words8>(states, inputs);
}

/// Loads one quarter of a block. Loading the first quarter also prefetches a later block.
#[inline(always)]
pub(super) fn load_quarter(block: &Block, quarter: usize) -> __m128i {
    // SAFETY: every x86-64 CPU has SSE2, and the slice has the size of the register. A prefetch cannot fault.
    unsafe {
        if quarter == 0 {
            _mm_prefetch::<_MM_HINT_T0>(block.as_ptr().wrapping_add(PREFETCH_DISTANCE).cast());
        }
        _mm_loadu_si128(block[16 * quarter..][..16].as_ptr().cast())
    }
}

/// Returns the shuffle that reverses the bytes of each of four words.
#[inline(always)]
pub(super) fn byte_swap_mask() -> __m128i {
    // SAFETY: every x86-64 CPU has SSE2.
    unsafe { _mm_set_epi32(0x0c0d_0e0f, 0x0809_0a0b, 0x0405_0607, 0x0001_0203) }
}

/// An AVX2 register of eight words. Only the kernels above use it, and they require AVX2.
#[derive(Clone, Copy)]
struct Words8(__m256i);

impl Words for Words8 {
    const LANES: usize = 8;

    #[inline(always)]
    fn splat(word: u32) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_set1_epi32(word.cast_signed()) })
    }

    #[inline(always)]
    fn from_lanes(words: &[u32]) -> Self {
        // SAFETY: the CPU has AVX2, and the slice has the size of the register.
        Self(unsafe { _mm256_loadu_si256(words[..Self::LANES].as_ptr().cast()) })
    }

    #[inline(always)]
    fn write_lanes(self, words: &mut [u32]) {
        // SAFETY: the CPU has AVX2, and the slice has the size of the register.
        unsafe { _mm256_storeu_si256(words[..Self::LANES].as_mut_ptr().cast(), self.0) }
    }

    #[inline(always)]
    fn load(blocks: &[&Block], quarter: usize) -> [Self; 4] {
        // SAFETY: the CPU has AVX2.
        unsafe {
            let mut rows = [Self::splat(0).0; 4];
            for (lane, row) in rows.iter_mut().enumerate() {
                *row = _mm256_set_m128i(load_quarter(blocks[lane + 4], quarter), load_quarter(blocks[lane], quarter));
            }
            let low = [_mm256_unpacklo_epi32(rows[0], rows[1]), _mm256_unpacklo_epi32(rows[2], rows[3])];
            let high = [_mm256_unpackhi_epi32(rows[0], rows[1]), _mm256_unpackhi_epi32(rows[2], rows[3])];
            [
                Self(_mm256_unpacklo_epi64(low[0], low[1])),
                Self(_mm256_unpackhi_epi64(low[0], low[1])),
                Self(_mm256_unpacklo_epi64(high[0], high[1])),
                Self(_mm256_unpackhi_epi64(high[0], high[1])),
            ]
        }
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_add_epi32(self.0, other.0) })
    }

    #[inline(always)]
    fn and(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_and_si256(self.0, other.0) })
    }

    #[inline(always)]
    fn or(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_or_si256(self.0, other.0) })
    }

    #[inline(always)]
    fn xor(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_xor_si256(self.0, other.0) })
    }

    #[inline(always)]
    fn rotate_left(self, count: u32) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_sllv_epi32(self.0, Self::splat(count).0) }).or(self.shift_right(32 - count))
    }

    #[inline(always)]
    fn opaque(self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { opaque(self.0) })
    }
}

impl ScheduleWords for Words8 {
    #[inline(always)]
    fn shift_right(self, count: u32) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_srlv_epi32(self.0, Self::splat(count).0) })
    }

    #[inline(always)]
    fn swap_bytes(self) -> Self {
        // SAFETY: the CPU has AVX2.
        Self(unsafe { _mm256_shuffle_epi8(self.0, _mm256_broadcastsi128_si256(byte_swap_mask())) })
    }
}

/// See [`Words::opaque`]. An operand of this size needs a function with the target feature.
#[inline]
#[target_feature(enable = "avx2")]
fn opaque(mut register: __m256i) -> __m256i {
    // SAFETY: the template has no instructions.
    unsafe { asm!("/* {0} */", inout(ymm_reg) register, options(pure, nomem, nostack, preserves_flags)) };
    register
}
