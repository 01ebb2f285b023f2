//! The operations on a bucket's metadata configuration. They need the feature `tables`.

#[cfg(feature = "tables")]
pub(super) use crate::operate::tables::metadata_configuration::{
    create, delete, get, update_inventory, update_journal,
};
#[cfg(not(feature = "tables"))]
pub(super) use {
    refuse as create, refuse as delete, refuse as get, refuse as update_inventory, refuse as update_journal,
};

#[cfg(not(feature = "tables"))]
pub(super) async fn refuse(
    _: &super::Permitted<'_>,
    _: crate::request::Request,
) -> crate::error::Result<crate::protocol::Response> {
    use crate::error::{Error, ErrorCode};
    Err(Error::with_message(ErrorCode::NotImplemented, "This server was built without tables"))
}
