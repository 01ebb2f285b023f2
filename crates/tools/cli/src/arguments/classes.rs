//! Flags of `stonecrop admin class`.

use std::path::PathBuf;

use admin_wire::classes::CLASS_NAMES;
use clap::{Args, Subcommand, ValueEnum};
use env::units::read_size;

use super::Watch;

/// The subcommands of `stonecrop admin class`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClassAction {
    /// List the storage classes with their settings, sizes and fault tolerance, and the progress of the rewrite.
    List(Watch),
    /// Define a storage class, or change its erasure code, disks, compression or tier.
    ///
    /// New objects use the new settings at once, and existing data is rewritten in the background. A flag that is not
    /// given keeps its value. A new class starts with the erasure code of STANDARD, on all disks and without
    /// compression. The command fails if the disks are too few, or if one would become more than 90% full.
    Set {
        #[command(flatten)]
        change: ClassChange,
        #[command(flatten)]
        settings: ClassSettings,
    },
    /// Delete a storage class, and move its data to the pool of STANDARD in the background.
    ///
    /// Objects keep the name of their class. STANDARD cannot be removed.
    #[command(name = "delete", alias = "remove")]
    Remove(ClassChange),
    /// Delete this cluster's objects at a remote tier that no data refers to. Crashes can leave such objects.
    ///
    /// Objects that were uploaded within the server's --quarantine are skipped. The command is refused while the
    /// original or a clone of this store may need the objects.
    #[command(override_usage = "stonecrop admin class sweep --tier <URL> --credentials-file <FILE>")]
    Sweep {
        /// Sweep the tier at this URL, as it was given to `class set`.
        #[arg(long, value_name = "URL")]
        tier: String,
        /// Read the tier's `access_key`, `secret_key` and optional `region` from this TOML file.
        #[arg(long, value_name = "FILE")]
        credentials_file: PathBuf,
        /// Count the unknown objects, and delete nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

/// The flags that `stonecrop admin class set` and `remove` share.
#[derive(Debug, Args)]
pub(crate) struct ClassChange {
    /// Name of the storage class.
    #[arg(value_parser = CLASS_NAMES, ignore_case = true)]
    pub(crate) class: String,
    /// Limit the rewriter to this many bytes per second, such as 100MiB. 0 means no limit.
    ///
    /// The limit applies to the rewrites of all storage classes, and persists until it is changed.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) rate: Option<u64>,
    /// Wait until all data is rewritten and the old pool is dropped, and report progress on standard error.
    ///
    /// The exit code is 1 if objects cannot be rewritten because they are unreadable.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) wait: bool,
    /// Proceed without a prompt if the change lowers the fault tolerance, or replaces the failing address of a tier.
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Show the effects of the change, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The settings of a storage class.
#[derive(Debug, Args)]
pub(crate) struct ClassSettings {
    /// Set the erasure code, as data and parity shards, such as 4+2. Data survives the loss of M disks.
    ///
    /// This pins the code of STANDARD. With `auto`, that code follows the hardware again.
    #[arg(long, value_name = "K+M")]
    pub(crate) erasure: Option<String>,
    /// Use only disks of this kind, such as ssd or hdd. The value `any` selects all disks.
    #[arg(long, value_name = "KIND")]
    pub(crate) disks: Option<String>,
    /// Compress the data with LZ4. Encrypted objects are not compressed.
    #[arg(long)]
    pub(crate) compress: bool,
    /// Store the data without compression.
    #[arg(long, conflicts_with = "compress")]
    pub(crate) no_compress: bool,
    /// Require that the erasure code tolerates this failure.
    #[arg(long, value_name = "FAILURE")]
    pub(crate) survive: Option<Survive>,
    /// Store the data in a remote S3 bucket (a tier), given as https://HOST/BUCKET or https://HOST/BUCKET/PREFIX.
    ///
    /// The data is encrypted before it is uploaded, and has the provider's default storage class. Giving the same URL
    /// again replaces only the credentials. A URL that already has the tier's objects becomes its new address. A new
    /// tier is refused if a lifecycle rule would expire or archive its objects. STANDARD cannot be a tier.
    #[arg(long, value_name = "URL", requires = "credentials_file")]
    #[arg(conflicts_with_all = ["erasure", "disks", "compress", "no_compress", "survive"])]
    pub(crate) tier: Option<String>,
    /// Read the tier's `access_key`, `secret_key` and optional `region` from this TOML file.
    #[arg(long, value_name = "FILE", requires = "tier")]
    #[arg(conflicts_with_all = ["erasure", "disks", "compress", "no_compress", "survive"])]
    pub(crate) credentials_file: Option<PathBuf>,
}

/// The failure that the erasure code of a storage class must tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Survive {
    /// Refuse an erasure code that does not tolerate the loss of a rack.
    Rack,
    /// Accept any erasure code that fits the disks.
    None,
}
