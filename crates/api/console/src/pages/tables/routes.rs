//! The routes of the pages for Iceberg tables.

use super::{browse, entry, maintenance, restore};
use crate::pages::pages;

pages! {
    "tables" => browse::show {}
    "table" => entry::show {}
    "view" => entry::show {}
    "table-maintenance" => maintenance::show { "save" => maintenance::save, "run" => maintenance::run }
    "table-restore" => restore::show { "restore" => restore::run }
}
