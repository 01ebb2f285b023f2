//! Settings for the server's memory limits.

use clap::Args;
use serde::Deserialize;

use super::{Error, whole_number};
use crate::cli::read_size;
use crate::memory::MINIMUM;

const MIB: usize = 1024 * 1024;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Memory")]
#[serde(default)]
pub(super) struct MemorySettings {
    /// Memory for everything together, such as 512MiB [default: 1GiB with one disk, or what the control group allows].
    #[arg(long, value_name = "SIZE", env = "STONECROP_MEMORY")]
    memory: Option<String>,

    /// Of that, memory that object bodies in flight may hold, in MiB [default: an eighth].
    #[arg(long, value_name = "MIB", env = "STONECROP_BODY_MEMORY_MIB", value_parser = whole_number)]
    body_memory_mib: Option<u32>,
}

/// Memory limits, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryBounds {
    /// The total limit. `None` selects the default.
    pub(crate) all: Option<u64>,
    /// The part of the total for request bodies. `None` selects their default share.
    pub(crate) bodies: Option<usize>,
}

impl MemorySettings {
    pub(super) fn check(self) -> Result<MemoryBounds, Error> {
        Ok(MemoryBounds {
            all: self.memory.map(check_memory).transpose()?,
            bodies: self.body_memory_mib.map(check_body_memory).transpose()?,
        })
    }
}

fn check_memory(value: String) -> Result<u64, Error> {
    let takes = "--memory takes 256MiB or more, in bytes or with KiB, MiB, GiB, KB, MB, GB";
    let size = read_size(&value).ok().filter(|size| MINIMUM <= *size);
    size.ok_or_else(|| Error::value(takes, value))
}

fn check_body_memory(mib: u32) -> Result<usize, Error> {
    let valid = (32..=65_536).contains(&mib);
    if valid { Ok(mib as usize * MIB) } else { Err(Error::value("--body-memory-mib takes 32 to 65536", mib)) }
}
