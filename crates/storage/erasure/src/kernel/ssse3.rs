//! The SSSE3 kernel: two shuffles look up the GF(2^8) products of 16 bytes, nibble by nibble.

use std::arch::x86_64::*;
use std::ops::Range;

use super::tables::NIBBLES;
use super::vector::{self, Vector};
use crate::matrix::Matrix;

/// Returns whether this CPU can run [`multiply`].
pub(super) fn is_available() -> bool {
    is_x86_feature_detected!("ssse3")
}

/// Multiplies the input shards by `matrix` with SSSE3; see [`super::Multiply`].
///
/// # Safety
///
/// The contract of `Multiply` must hold, and `is_available` must have returned `true`.
#[target_feature(enable = "ssse3")]
pub(super) unsafe fn multiply(matrix: &Matrix, inputs: &[&[u8]], outputs: &mut [&mut [u8]], range: Range<usize>) {
    // SAFETY: the caller upholds the contract of `Multiply`, which includes CPU support for SSSE3.
    unsafe { vector::multiply::<__m128i, 2>(matrix, inputs, outputs, range) }
}

impl Vector for __m128i {
    type Factor = [[u8; 16]; 2];
    type Broadcast = [__m128i; 2];
    type Operand = [__m128i; 2];

    #[inline(always)]
    fn factor(constant: u8) -> [[u8; 16]; 2] {
        NIBBLES[usize::from(constant)]
    }

    #[inline(always)]
    unsafe fn broadcast([low, high]: &[[u8; 16]; 2]) -> [__m128i; 2] {
        // SAFETY: the caller guarantees that the CPU supports SSSE3. Each table has the 16 bytes that are loaded.
        unsafe { [_mm_loadu_si128(low.as_ptr().cast()), _mm_loadu_si128(high.as_ptr().cast())] }
    }

    #[inline(always)]
    unsafe fn zero() -> Self {
        // SAFETY: the caller guarantees that the CPU supports SSSE3.
        unsafe { _mm_setzero_si128() }
    }

    #[inline(always)]
    unsafe fn load(source: *const u8) -> Self {
        // SAFETY: the caller guarantees SSSE3 support, and `SIZE` readable bytes at `source`.
        unsafe { _mm_loadu_si128(source.cast()) }
    }

    #[inline(always)]
    unsafe fn store(self, target: *mut u8) {
        // SAFETY: the caller guarantees SSSE3 support, and `SIZE` writable bytes at `target`.
        unsafe { _mm_storeu_si128(target.cast(), self) }
    }

    #[inline(always)]
    unsafe fn operand(self) -> [__m128i; 2] {
        // SAFETY: the caller guarantees that the CPU supports SSSE3.
        unsafe {
            let mask = _mm_set1_epi8(0x0f);
            [_mm_and_si128(self, mask), _mm_and_si128(_mm_srli_epi64::<4>(self), mask)]
        }
    }

    #[inline(always)]
    unsafe fn multiply_add(self, factor: [__m128i; 2], operand: [__m128i; 2]) -> Self {
        // SAFETY: the caller guarantees that the CPU supports SSSE3.
        unsafe {
            let low = _mm_shuffle_epi8(factor[0], operand[0]);
            let high = _mm_shuffle_epi8(factor[1], operand[1]);
            _mm_xor_si128(self, _mm_xor_si128(low, high))
        }
    }
}
