//! Kernels: the inner loop of the codec, with one implementation per instruction set.
//!
//! A kernel computes `outputs = matrix · inputs` at each byte position. Both encoding and reconstruction reduce to this
//! operation. All kernels produce the same bytes as `scalar`.

#![expect(unsafe_code, reason = "vector instructions exist only if the CPU has them, which is checked at run time")]

mod scalar;

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod tables;

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod vector;

#[cfg(target_arch = "x86_64")]
mod ssse3;

#[cfg(target_arch = "x86_64")]
mod avx2;

#[cfg(target_arch = "x86_64")]
mod avx2_gfni;

#[cfg(target_arch = "x86_64")]
mod avx512_gfni;

#[cfg(target_arch = "aarch64")]
mod neon;

#[cfg(test)]
pub(crate) mod tests;

use std::fmt;
use std::ops::Range;

use crate::matrix::Matrix;

/// Bytes of each shard processed at a time, chosen so that the tiles of 16 shards fit in the L2 cache.
const TILE_SIZE: usize = 32 * 1024;

/// A kernel's matrix multiplication, which computes the bytes `range` of every output shard from the same bytes of the
/// input shards.
///
/// # Safety
///
/// The CPU must support the kernel's instructions. The matrix must have a row for each output and a column for each
/// input. Every output and input must extend at least to the end of `range`.
type Multiply = unsafe fn(matrix: &Matrix, inputs: &[&[u8]], outputs: &mut [&mut [u8]], range: Range<usize>);

/// An implementation of the erasure code's inner loop that this CPU can run.
#[derive(Clone, Copy)]
pub struct Kernel {
    name: &'static str,
    multiply: Multiply,
}

impl Kernel {
    /// Returns the kernels that this CPU can run, slowest first. The first is the portable kernel.
    ///
    /// Throughput in GiB/s of data at 8+4, with shards of 64 KiB (in cache) and 1 MiB (memory-bound), on one core of an
    /// Intel Xeon (Sapphire Rapids): SSSE3 5.8 and 6.0, AVX2 11.2 and 10.1, AVX2+GFNI 21.6 and 15.2, and
    /// AVX-512+GFNI 33.7 and 15.5. `reed-solomon-erasure` with SIMD reached 4.7 and 3.7 in the same run
    /// (`docs/internals/benchmarks.md`). NEON is tested under emulation and has not been measured.
    pub fn available() -> Vec<Self> {
        let portable = [(true, "scalar", scalar::multiply as Multiply)];
        let all = portable.into_iter().chain(vector_kernels());
        all.filter(|(is_available, ..)| *is_available).map(|(_, name, multiply)| Self { name, multiply }).collect()
    }

    /// Returns the fastest kernel that this CPU can run.
    pub fn fastest() -> Self {
        *Self::available().last().expect("the portable kernel is always available")
    }

    /// Returns the name of the kernel's instruction set.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// Computes `outputs = matrix · inputs`.
    ///
    /// # Panics
    ///
    /// Panics if lengths differ or the matrix does not fit.
    pub(crate) fn multiply(self, matrix: &Matrix, inputs: &[&[u8]], outputs: &mut [&mut [u8]]) {
        assert_eq!(matrix.column_count(), inputs.len(), "a column for each input");
        assert_eq!(matrix.row_count(), outputs.len(), "a row for each output");
        let size = inputs.first().map_or(0, |input| input.len());
        assert!(inputs.iter().all(|input| input.len() == size), "inputs of equal length");
        assert!(outputs.iter().all(|output| output.len() == size), "outputs as long as the inputs");
        for start in (0..size).step_by(TILE_SIZE) {
            let tile = start..size.min(start + TILE_SIZE);
            // SAFETY: only `available` constructs kernels, and only those that the CPU supports. The assertions above,
            // and `tile` lying within `size`, satisfy the rest of the contract.
            unsafe { (self.multiply)(matrix, inputs, outputs, tile) }
        }
    }
}

/// Returns the availability, name and function of each SIMD kernel, slowest first.
#[cfg(target_arch = "x86_64")]
fn vector_kernels() -> [(bool, &'static str, Multiply); 4] {
    [
        (ssse3::is_available(), "ssse3", ssse3::multiply),
        (avx2::is_available(), "avx2", avx2::multiply),
        (avx2_gfni::is_available(), "avx2+gfni", avx2_gfni::multiply),
        (avx512_gfni::is_available(), "avx512+gfni", avx512_gfni::multiply),
    ]
}

/// Returns the availability, name and function of each SIMD kernel, slowest first.
#[cfg(target_arch = "aarch64")]
fn vector_kernels() -> [(bool, &'static str, Multiply); 1] {
    [(neon::is_available(), "neon", neon::multiply)]
}

/// Returns no kernels, because SIMD kernels exist only for x86-64 and AArch64.
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn vector_kernels() -> [(bool, &'static str, Multiply); 0] {
    []
}

impl fmt::Debug for Kernel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Kernel").field(&self.name).finish()
    }
}
