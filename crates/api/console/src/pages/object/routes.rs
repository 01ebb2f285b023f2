//! The routes of the pages for objects and folders.

use super::{download, lock, metadata, share, storage, upload, versions};
use crate::pages::folder::{browse, selection};
use crate::pages::{object, pages, tags};

pages! {
    "objects" => browse::show {
        "folder" => browse::create_folder, "delete" => selection::delete, "undelete" => selection::undelete,
    }
    "upload" => browse::show { "begin" => upload::begin, "complete" => upload::complete, "abort" => upload::abort }
    "download" => download::send {}
    "object" => object::show {
        "share" => share::create, "tags" => tags::save_of_object, "metadata" => metadata::save,
        "retention" => lock::retain, "hold" => lock::hold, "delete" => versions::delete_object,
        "undelete" => versions::undelete_object, "revert" => versions::revert, "delete-version" => versions::delete,
        "restore" => storage::restore,
    }
}
