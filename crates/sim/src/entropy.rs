//! Derives the randomness that libraries use from the simulation seed.
//!
//! tokio (fair wakeups), hash maps (hash keys) and rustls (key generation) all get randomness from the C library's
//! `getrandom`. This program defines that function itself, so the linker resolves all calls to this version. Threads
//! without a seed get randomness from the operating system.
//!
//! Other systems than Linux have other sources of randomness, so a run does not repeat exactly there.

use std::cell::RefCell;

use env::SeededEntropy;

thread_local! {
    static SEEDED: RefCell<Option<SeededEntropy>> = const { RefCell::new(None) };
}

/// Runs `work` on a new thread whose randomness derives from `seed`. A new thread is needed because hash maps draw
/// their keys once per thread.
///
/// # Panics
///
/// Panics if the thread cannot be spawned, or if `work` panics.
pub(crate) fn with_seed<T: Send>(seed: u64, work: impl FnOnce() -> T + Send) -> T {
    const STACK_SIZE: usize = 64 << 20;
    let seeded = || {
        SEEDED.replace(Some(SeededEntropy::new(seed)));
        work()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_SIZE).spawn_scoped(scope, seeded);
        let thread = thread.expect("a thread can be spawned");
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Replaces the C library's `getrandom(2)`.
///
/// # Safety
///
/// `buffer` must be valid for writes of `length` bytes.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "overriding this symbol is the only way to seed the randomness of dependencies")]
// SAFETY: this function has the signature and the behaviour that callers expect of the C library's symbol.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: u32) -> isize {
    use env::Entropy;

    // SAFETY: the caller guarantees that the buffer is valid for writes.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer, length) };
    // Use `try_with`, because the seeded generator is unavailable while the thread's locals are being destroyed.
    let seeded = SEEDED.try_with(|seeded| seeded.borrow().as_ref().map(|entropy| entropy.fill(bytes)).is_some());
    if seeded == Ok(true) {
        return isize::try_from(length).unwrap_or(isize::MAX);
    }
    match env::linux::getrandom(bytes, flags) {
        Ok(count) => isize::try_from(count).unwrap_or(isize::MAX),
        // On failure, callers of `getrandom` retry or use a fallback.
        Err(_) => -1,
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::hash::{BuildHasher, RandomState};

    use super::*;

    #[test]
    fn hash_maps_scatter_by_the_seed_where_there_is_one() {
        let drawn = || RandomState::new().hash_one(1);
        let (first, again, other) = (with_seed(1, drawn), with_seed(1, drawn), with_seed(2, drawn));
        assert_eq!(first, again);
        assert_ne!(first, other);
        assert_ne!(drawn(), first);
    }
}
