//! The buckets and folders that the user's policies name, for users who cannot list what is above them.

use admin_wire::console::{GrantedFolder, GrantedFolders, granted_folders};
use admin_wire::request;
use maud::{Html, html};

use crate::api::Api;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, fitting};
use crate::view::text::short;
use crate::view::{Icon, hint, url};

fn address(GrantedFolder { bucket, prefix }: &GrantedFolder) -> String {
    let (folder, rest) = prefix.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
    url("objects", &[("bucket", bucket), ("prefix", folder), ("search", rest)])
}

fn link(folder: &GrantedFolder) -> Html {
    html! {
        a.entry href=(address(folder)) {
            @if folder.prefix.is_empty() { (Icon::BUCKET) (folder.bucket) }
            @else { (Icon::FOLDER) (short(&format!("{}/{}", folder.bucket, folder.prefix), 200)) }
        }
    }
}

fn links(folders: &[GrantedFolder]) -> Html {
    html! { @for link in fitting(folders.iter().map(link), ROWS_SIZE_MAX / 2) { (link) } }
}

/// Returns the page that opens after a login if the credentials are for one bucket and have no admin permission.
pub(crate) async fn start_page(api: Api<'_>) -> Result<Option<String>> {
    if !api.admin(request::own_permissions()).await?.actions.is_empty() {
        return Ok(None);
    }
    let GrantedFolders { folders, is_one_bucket } = api.admin(granted_folders("")).await?;
    Ok(match &folders[..] {
        [only] if is_one_bucket => Some(address(only)),
        [first, ..] if is_one_bucket => Some(url("objects", &[("bucket", &first.bucket)])),
        _ => None,
    })
}

impl PageRequest {
    /// Renders links to the buckets and folders that the user's policies name.
    pub(crate) async fn folder_links(&self) -> Result<Html> {
        Ok(links(&self.api().admin(granted_folders("")).await?.folders))
    }

    /// Renders the replacement for a listing that was denied, with links to the user's folders in this bucket.
    pub(crate) async fn denied_listing(&self, denial: &Failure) -> Result<Html> {
        let mut folders = self.api().admin(granted_folders(self.required("bucket")?)).await?.folders;
        folders.retain(|folder| address(folder) != self.here());
        Ok(html! {
            (hint("You do not have permission to list this folder."))
            @if !folders.is_empty() { p { "You have access to:" } (links(&folders)) }
            details { summary { "Details" } (hint(&denial.message)) }
        })
    }
}
