//! Kernels: the compression functions of both algorithms, for each instruction set and number of lanes.

#![expect(unsafe_code, reason = "vector instructions exist only if the CPU has them, which is checked at run time")]

mod md5;
mod words;

#[cfg(target_arch = "x86_64")]
mod sha256;

#[cfg(target_arch = "x86_64")]
mod avx2;

#[cfg(target_arch = "x86_64")]
mod avx512;

use std::fmt;
use std::sync::LazyLock;

use crate::algorithm::{Algorithm, Block, State};
use words::Pair;

/// The number of lanes of the widest kernel.
pub const LANES_MAX: usize = 16;

/// Advances each state by the blocks of its input. There are as many states as inputs: at least one, and at most the
/// kernel's number of lanes. All inputs have the same length.
///
/// # Safety
///
/// The CPU must support the kernel's instructions.
type Compress = unsafe fn(states: &mut [State], inputs: &[&[Block]]);

/// The kernels that this CPU can run. The list depends only on the CPU, and every kernel gives the same results.
static AVAILABLE: LazyLock<Vec<Kernel>> = LazyLock::new(|| [portable_kernels(), vector_kernels()].concat());

/// A compression function that this CPU can run.
#[derive(Clone, Copy)]
pub struct Kernel {
    algorithm: Algorithm,
    name: &'static str,
    lane_count: usize,
    /// The relative time of one pass over all lanes (`docs/internals/benchmarks.md`).
    cost: usize,
    compress: Compress,
}

impl Kernel {
    /// Returns the kernels for `algorithm` that this CPU can run.
    pub fn available(algorithm: Algorithm) -> impl Iterator<Item = Self> {
        AVAILABLE.iter().copied().filter(move |kernel| kernel.algorithm == algorithm)
    }

    /// Returns the kernel that needs the least CPU time for `message_count` messages, possibly in several passes.
    pub fn cheapest(algorithm: Algorithm, message_count: usize) -> Self {
        let cheapest = Self::available(algorithm).min_by_key(|it| it.cost * message_count.div_ceil(it.lane_count));
        cheapest.expect("each algorithm has a portable kernel")
    }

    /// Returns the name of the kernel's instruction set.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// Returns the hash function.
    pub fn algorithm(self) -> Algorithm {
        self.algorithm
    }

    /// Returns the number of messages that the kernel hashes at once.
    pub fn lane_count(self) -> usize {
        self.lane_count
    }

    /// Advances each state by the blocks of its input.
    ///
    /// # Panics
    ///
    /// Panics if the states and inputs do not meet the conditions of [`Compress`].
    pub(crate) fn compress(self, states: &mut [State], inputs: &[&[Block]]) {
        assert!(states.len() == inputs.len() && (1..=self.lane_count).contains(&inputs.len()), "a lane for each input");
        assert!(inputs.iter().all(|input| input.len() == inputs[0].len()), "inputs of equal length");
        // SAFETY: only `AVAILABLE` constructs kernels, and only those that the CPU supports.
        unsafe { (self.compress)(states, inputs) }
    }

    fn new(algorithm: Algorithm, name: &'static str, lane_count: usize, cost: usize, compress: Compress) -> Self {
        Self { algorithm, name, lane_count, cost, compress }
    }
}

fn portable_kernels() -> Vec<Kernel> {
    vec![
        Kernel::new(Algorithm::Md5, "scalar", 1, 46, md5::compress::<u32>),
        Kernel::new(Algorithm::Md5, "scalar", 2, 54, md5::compress::<Pair<u32>>),
        Kernel::new(Algorithm::Md5, "scalar", 4, 125, md5::compress::<Pair<Pair<u32>>>),
        Kernel::new(Algorithm::Sha256, "sha2", 1, if has_sha_extension() { 20 } else { 160 }, |states, inputs| {
            sha2::block_api::compress256(&mut states[0], inputs[0]);
        }),
    ]
}

#[cfg(target_arch = "x86_64")]
fn vector_kernels() -> Vec<Kernel> {
    let mut kernels = Vec::new();
    if avx2::is_available() {
        kernels.extend([
            // These two costs are from an AMD EPYC, where two streams are cheaper in scalar registers.
            Kernel::new(Algorithm::Md5, "avx2", 8, 68, avx2::md5),
            Kernel::new(Algorithm::Md5, "avx2", 16, 110, avx2::md5_pair),
            Kernel::new(Algorithm::Sha256, "avx2", 1, 100, avx2::sha256_one),
            Kernel::new(Algorithm::Sha256, "avx2", 8, 230, avx2::sha256),
        ]);
    }
    if avx512::is_available() {
        let penalty = if avx512::has_low_latency() { 0 } else { 10 };
        kernels.extend([
            Kernel::new(Algorithm::Md5, "avx512vl", 1, 39 + penalty, avx2::md5_one_vl),
            Kernel::new(Algorithm::Md5, "avx512vl", 8, 41 + penalty, avx2::md5_vl),
            Kernel::new(Algorithm::Md5, "avx512", 16, 80, avx512::md5),
            Kernel::new(Algorithm::Sha256, "avx512vl", 1, 95 + penalty, avx2::sha256_one_vl),
            Kernel::new(Algorithm::Sha256, "avx512vl", 8, 140, avx2::sha256_vl),
            Kernel::new(Algorithm::Sha256, "avx512", 16, 250, avx512::sha256),
        ]);
    }
    kernels
}

#[cfg(not(target_arch = "x86_64"))]
fn vector_kernels() -> Vec<Kernel> {
    Vec::new()
}

/// Returns whether the crate `sha2` can use SHA instructions. The answer matters only beside vector kernels.
fn has_sha_extension() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("sha");
    #[cfg(not(target_arch = "x86_64"))]
    false
}

impl fmt::Debug for Kernel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Kernel").field(&self.algorithm).field(&self.name).field(&self.lane_count).finish()
    }
}
