//! The kernels with 16 lanes in a register of 512 bits.

use std::arch::asm;
use std::arch::x86_64::*;

use super::avx2::{self, byte_swap_mask, load_quarter};
use super::sha256::ScheduleWords;
use super::words::Words;
use super::{md5, sha256};
use crate::algorithm::{Block, State};

/// Returns whether this CPU can run these kernels, and the `vl` kernels of [`avx2`].
pub(super) fn is_available() -> bool {
    let has_extensions = is_x86_feature_detected!("avx512bw") && is_x86_feature_detected!("avx512vl");
    avx2::is_available() && is_x86_feature_detected!("avx512f") && has_extensions
}

/// Returns whether the CPU is Intel's, whose vector additions and rotations take one cycle. Other CPUs may need two.
pub(super) fn has_low_latency() -> bool {
    __cpuid(0).ebx == u32::from_le_bytes(*b"Genu")
}

#[target_feature(enable = "avx512f,avx512bw")]
pub(super) fn md5(states: &mut [State], inputs: &[&[Block]]) {
    md5::compress::<Words16>(states, inputs);
}

#[target_feature(enable = "avx512f,avx512bw")]
pub(super) fn sha256(states: &mut [State], inputs: &[&[Block]]) {
    sha256::compress::<Words16>(states, inputs);
}

/// An AVX-512 register of 16 words. Only the kernels above use it, and they require AVX-512.
#[derive(Clone, Copy)]
struct Words16(__m512i);

impl Words for Words16 {
    const LANES: usize = 16;

    #[inline(always)]
    fn splat(word: u32) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_set1_epi32(word.cast_signed()) })
    }

    #[inline(always)]
    fn from_lanes(words: &[u32]) -> Self {
        // SAFETY: the CPU has AVX-512, and the slice has the size of the register.
        Self(unsafe { _mm512_loadu_si512(words[..Self::LANES].as_ptr().cast()) })
    }

    #[inline(always)]
    fn write_lanes(self, words: &mut [u32]) {
        // SAFETY: the CPU has AVX-512, and the slice has the size of the register.
        unsafe { _mm512_storeu_si512(words[..Self::LANES].as_mut_ptr().cast(), self.0) }
    }

    #[inline(always)]
    fn load(blocks: &[&Block], quarter: usize) -> [Self; 4] {
        // SAFETY: the CPU has AVX-512.
        unsafe {
            let mut rows = [Self::splat(0).0; 4];
            for (lane, row) in rows.iter_mut().enumerate() {
                *row = _mm512_castsi128_si512(load_quarter(blocks[lane], quarter));
                *row = _mm512_inserti32x4::<1>(*row, load_quarter(blocks[lane + 4], quarter));
                *row = _mm512_inserti32x4::<2>(*row, load_quarter(blocks[lane + 8], quarter));
                *row = _mm512_inserti32x4::<3>(*row, load_quarter(blocks[lane + 12], quarter));
            }
            let low = [_mm512_unpacklo_epi32(rows[0], rows[1]), _mm512_unpacklo_epi32(rows[2], rows[3])];
            let high = [_mm512_unpackhi_epi32(rows[0], rows[1]), _mm512_unpackhi_epi32(rows[2], rows[3])];
            [
                Self(_mm512_unpacklo_epi64(low[0], low[1])),
                Self(_mm512_unpackhi_epi64(low[0], low[1])),
                Self(_mm512_unpacklo_epi64(high[0], high[1])),
                Self(_mm512_unpackhi_epi64(high[0], high[1])),
            ]
        }
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_add_epi32(self.0, other.0) })
    }

    #[inline(always)]
    fn and(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_and_si512(self.0, other.0) })
    }

    #[inline(always)]
    fn or(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_or_si512(self.0, other.0) })
    }

    #[inline(always)]
    fn xor(self, other: Self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_xor_si512(self.0, other.0) })
    }

    #[inline(always)]
    fn rotate_left(self, count: u32) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_rolv_epi32(self.0, Self::splat(count).0) })
    }

    #[inline(always)]
    fn opaque(self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { opaque(self.0) })
    }
}

impl ScheduleWords for Words16 {
    #[inline(always)]
    fn shift_right(self, count: u32) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_srlv_epi32(self.0, Self::splat(count).0) })
    }

    #[inline(always)]
    fn swap_bytes(self) -> Self {
        // SAFETY: the CPU has AVX-512.
        Self(unsafe { _mm512_shuffle_epi8(self.0, _mm512_broadcast_i32x4(byte_swap_mask())) })
    }
}

/// See [`Words::opaque`]. An operand of this size needs a function with the target feature.
#[inline]
#[target_feature(enable = "avx512f")]
fn opaque(mut register: __m512i) -> __m512i {
    // SAFETY: the template has no instructions.
    unsafe { asm!("/* {0} */", inout(zmm_reg) register, options(pure, nomem, nostack, preserves_flags)) };
    register
}
