//! Queries the kernel for the wall clock's synchronization status and for the boot id.

use crate::clock::UnixMillis;

/// The clock is treated as unsynchronized if the kernel's maximum error reaches this many microseconds. The kernel
/// reports such an error after each boot and whenever the clock is set, until a time service corrects it. The flag
/// `STA_UNSYNC` is unreliable, because `chrony` may leave it set.
const ERROR_MICROS_MAX: i64 = 16_000_000;

/// Returns the wall-clock time if a time service keeps it synchronized. Needs no privilege, but a container may forbid
/// the system call.
#[expect(unsafe_code, reason = "neither `rustix` nor `nix` has `adjtimex`, the only source of the clock's error bound")]
#[allow(clippy::useless_conversion, reason = "the types differ on 32-bit targets")]
pub(super) fn synchronised() -> Option<UnixMillis> {
    // SAFETY: `timex` consists of integers, for which zeros are valid.
    let mut clock: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a `timex` of our own, and with `modes` 0 the call only fills it.
    let state = unsafe { libc::adjtimex(&raw mut clock) };
    // The time and its error come from the same call, so the clock cannot have been set in between.
    let is_synchronized = state != -1 && i64::from(clock.maxerror) < ERROR_MICROS_MAX;
    let fraction_per_milli = if clock.status & libc::STA_NANO == 0 { 1000 } else { 1_000_000 };
    let millis = i64::from(clock.time.tv_sec) * 1000 + i64::from(clock.time.tv_usec) / fraction_per_milli;
    u64::try_from(millis).ok().filter(|_| is_synchronized).map(UnixMillis)
}

/// Returns the random id that the kernel generates at each boot.
#[expect(clippy::disallowed_methods, reason = "reads a kernel file, not a data disk")]
pub(super) fn boot_id() -> Option<u128> {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    u128::from_str_radix(&text.trim().replace('-', ""), 16).ok()
}
