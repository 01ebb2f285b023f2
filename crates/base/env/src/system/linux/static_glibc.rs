//! Host name resolution in a binary that links glibc statically.
//!
//! glibc would load the modules listed in `/etc/nsswitch.conf` (`myhostname`, `resolve`, `mdns4_minimal`). They were
//! built for the machine's own glibc and may crash with another version. `files` and `dns` are built in since 2.34.

#![expect(unsafe_code, reason = "glibc has no other way to select the resolvers")]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Restricts host lookups to `/etc/hosts` and DNS, and user lookups to `/etc/passwd`. Call it at the start of `main`.
pub fn use_builtin_resolvers() {
    // SAFETY: the declaration is that of <nss.h>, both strings end with NUL, and no lookup is under way.
    unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    // SAFETY: as above.
    unsafe { __nss_configure_lookup(c"passwd".as_ptr(), c"files".as_ptr()) };
}
