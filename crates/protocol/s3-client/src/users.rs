//! The users of a service and their access keys, from its IAM API.

use s3_wire::uri::encode;
use s3_wire::xml::Element;

use crate::service::{document, text};
use crate::sign::Call;
use crate::{Result, Service};

impl Service {
    /// Returns the names of the users of the caller's account.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn user_names(&self) -> Result<Vec<String>> {
        list_members(self, "ListUsers", "", |user| Some(text(user, "UserName"))).await
    }

    /// Returns the active access keys of a user, or of the caller.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn active_keys(&self, user: Option<&str>) -> Result<Vec<String>> {
        let if_active = |key: &Element| (text(key, "Status") == "Active").then(|| text(key, "AccessKeyId"));
        let parameters = user.map(|user| format!("&UserName={}", encode(user))).unwrap_or_default();
        list_members(self, "ListAccessKeys", &parameters, if_active).await
    }
}

async fn list_members(
    service: &Service,
    action: &'static str,
    parameters: &str,
    select: impl Fn(&Element) -> Option<String>,
) -> Result<Vec<String>> {
    let (mut selected, mut from) = (Vec::new(), String::new());
    loop {
        let call = Call::of_iam(format!("Action={action}&Version=2010-05-08{parameters}{from}"))?;
        let response = document(service.pool.request(&call).await?.body(), &format!("{action}Response"), action)?;
        let fields = || response.all_children().iter().flat_map(Element::all_children);
        selected.extend(fields().flat_map(|list| list.children("member")).filter_map(&select));
        match fields().find(|field| field.name() == "Marker") {
            Some(marker) => from = format!("&Marker={}", encode(marker.text())),
            None => return Ok(selected),
        }
    }
}
