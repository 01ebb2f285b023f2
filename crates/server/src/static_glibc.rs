//! Host names in a binary that has glibc linked in.
//!
//! It would load the modules that `/etc/nsswitch.conf` names (`myhostname`, `resolve`, `mdns4_minimal`), which were
//! built for the machine's own glibc and may crash in another. `files` and `dns` are built in since 2.34.

#![expect(unsafe_code, reason = "glibc has no other way to choose them")]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Has hosts looked up in `/etc/hosts` and DNS only, and users in `/etc/passwd`. For the start of `main`.
pub(crate) fn use_builtin_resolvers() {
    // SAFETY: the declaration is that of <nss.h>, both strings end with NUL, and no lookup is under way.
    unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    // SAFETY: as above.
    unsafe { __nss_configure_lookup(c"passwd".as_ptr(), c"files".as_ptr()) };
}
