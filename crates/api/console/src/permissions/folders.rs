//! The buckets and folders that the user's policies name, for users who cannot list what is above them.

use admin_wire::permissions::Permissions;
use http::Method;
use maud::{Markup, html};
use serde::Deserialize;

use crate::api::Api;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, fitting};
use crate::view::text::short;
use crate::view::{Icon, hint, url};

#[derive(Deserialize)]
struct Granted {
    folders: Vec<Folder>,
    /// Whether the user's policies are limited to the bucket of the folders.
    is_one_bucket: bool,
}

#[derive(Deserialize)]
struct Folder {
    bucket: String,
    /// The start of the permitted keys. It may end inside a name.
    prefix: String,
}

impl Granted {
    /// Fetches the folders of `bucket`, or those of all buckets if the name is empty.
    async fn fetch(api: Api<'_>, bucket: &str) -> Result<Self> {
        api.admin(Method::GET, &["granted-folders"]).with(&[("bucket", bucket)]).json().await
    }
}

impl Folder {
    fn url(&self) -> String {
        let (folder, rest) = self.prefix.split_at(self.prefix.rfind('/').map_or(0, |slash| slash + 1));
        url("objects", &[("bucket", &self.bucket), ("prefix", folder), ("search", rest)])
    }

    fn link(&self) -> Markup {
        html! {
            a.entry href=(self.url()) {
                @if self.prefix.is_empty() { (Icon::BUCKET) (self.bucket) }
                @else { (Icon::FOLDER) (short(&format!("{}/{}", self.bucket, self.prefix), 200)) }
            }
        }
    }
}

fn links(folders: &[Folder]) -> Markup {
    html! { @for link in fitting(folders.iter().map(Folder::link), ROWS_SIZE_MAX / 2) { (link) } }
}

/// Returns the page that opens after a login if the credentials are for one bucket and have no admin permission.
pub(crate) async fn start_page(api: Api<'_>) -> Result<Option<String>> {
    if !api.status::<Permissions>("permissions").await?.actions.is_empty() {
        return Ok(None);
    }
    let Granted { folders, is_one_bucket } = Granted::fetch(api, "").await?;
    Ok(match &folders[..] {
        [only] if is_one_bucket => Some(only.url()),
        [first, ..] if is_one_bucket => Some(url("objects", &[("bucket", &first.bucket)])),
        _ => None,
    })
}

impl PageRequest {
    /// Renders links to the buckets and folders that the user's policies name.
    pub(crate) async fn folder_links(&self) -> Result<Markup> {
        Ok(links(&Granted::fetch(self.api(), "").await?.folders))
    }

    /// Renders the replacement for a listing that was denied, with links to the user's folders in this bucket.
    pub(crate) async fn denied_listing(&self, denial: &Failure) -> Result<Markup> {
        let mut folders = Granted::fetch(self.api(), self.required("bucket")?).await?.folders;
        folders.retain(|folder| folder.url() != self.here());
        Ok(html! {
            (hint("You do not have permission to list this folder."))
            @if !folders.is_empty() { p { "You have access to:" } (links(&folders)) }
            details { summary { "Details" } (hint(&denial.message)) }
        })
    }
}
