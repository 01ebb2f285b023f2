//! The routes of the pages for objects and folders.

use super::{download, lock, metadata, share, storage, upload, versions};
use crate::pages::folder::{browse, deletion, search, transfer, unfinished, zip};
use crate::pages::{object, pages, tags};

pages! {
    "objects" => browse::show {
        "folder" => browse::create_folder, "delete" => deletion::delete, "undelete" => deletion::undelete,
        "rename" => transfer::rename, "move" | "copy" => transfer::relocate, "zip" => zip::of_selection,
    }
    "search" => search::show {
        "delete" => deletion::delete,
        "rename" => transfer::rename, "move" | "copy" => transfer::relocate, "zip" => zip::of_selection,
    }
    "unfinished" => unfinished::show { "delete" => unfinished::discard }
    "upload" => browse::show {
        "begin" => upload::begin, "parts" => upload::parts, "complete" => upload::complete, "abort" => upload::abort,
    }
    "zip" => zip::of_folder {}
    "download" => download::send {}
    "object" => object::show {
        "share" => share::create, "tags" => tags::save_of_object, "metadata" => metadata::save,
        "retention" => lock::retain, "hold" => lock::hold, "delete" => versions::delete_object,
        "undelete" => versions::undelete_object, "revert" => versions::revert, "delete-version" => versions::delete,
        "restore" => storage::restore, "rename" => transfer::rename, "move" | "copy" => transfer::relocate,
    }
}
