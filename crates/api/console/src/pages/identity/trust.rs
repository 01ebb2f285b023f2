//! Templates for the trust policy of a new role.

use maud::{Html, html};
use serde_json::{Value, json};

use crate::api::Xml;
use crate::failure::{Failure, Result, optional, permitted};
use crate::page_request::PageRequest;
use crate::view::{form, hint};

const TEMPLATES: [(&str, &str); 4] = [
    ("user", "One user of this account"),
    ("own", "This account"),
    ("account", "Another account"),
    ("provider", "Users of an OpenID Connect provider"),
];

/// Renders the fields that [`document`] reads.
pub(super) fn fields() -> Html {
    html! {
        (form::select("Who may assume the role", "template", "", &TEMPLATES))
        (form::input("User name, ID of the other account, or provider URL", "trusted", ""))
        (form::input("Client ID (only for a provider)", "client", ""))
        (hint("The users of a trusted account also need sts:AssumeRole in their own policies."))
    }
}

/// Returns the trust policy that the submitted form describes.
pub(super) async fn document(request: &PageRequest) -> Result<String> {
    let account = request.session()?.arn.split(':').nth(4).unwrap_or_default();
    let (trusted, client) = (request.field("trusted"), request.field("client"));
    let is_account_id = trusted.len() == 12 && trusted.bytes().all(|byte| byte.is_ascii_digit());
    let allow = |arn: String| json!({ "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": { "AWS": arn } });
    let statement = match request.field("template") {
        "provider" if trusted.is_empty() || client.is_empty() => Err("Enter the provider URL and the client ID."),
        "provider" => Ok(of_provider(request, account, trusted, client).await?),
        _ if !client.is_empty() => Err("A client ID applies only to a provider."),
        "user" if trusted.is_empty() => Err("Enter the name of the user who may assume the role."),
        "user" => Ok(allow(user_arn(request, account, trusted).await?)),
        "own" if trusted.is_empty() => Ok(allow(format!("arn:aws:iam::{account}:root"))),
        "own" => Err("Leave the user name empty to trust the whole account."),
        "account" if is_account_id => Ok(allow(format!("arn:aws:iam::{trusted}:root"))),
        "account" => Err("Enter the account ID, which has 12 digits."),
        _ => Err("Choose who may assume the role."),
    };
    let statement = statement.map_err(Failure::invalid)?;
    Ok(json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string())
}

/// Returns the ARN of a user, which includes its path. Assumes the default path if the caller may not read the user.
async fn user_arn(request: &PageRequest, account: &str, name: &str) -> Result<String> {
    let user = permitted(request.api().iam("GetUser", &[("UserName", name)]).await)?;
    Ok(user.map_or_else(|| format!("arn:aws:iam::{account}:user/{name}"), |user| user.at("*/User/Arn").to_owned()))
}

async fn of_provider(request: &PageRequest, account: &str, url: &str, client: &str) -> Result<Value> {
    let issuer = url.split_once("://").map_or(url, |(_, issuer)| issuer);
    let (arn, audience) = (format!("arn:aws:iam::{account}:oidc-provider/{issuer}"), format!("{issuer}:aud"));
    let found = request.api().iam("GetOpenIDConnectProvider", &[("OpenIDConnectProviderArn", &arn)]).await;
    if optional(permitted(found))?.is_none() {
        return Err(Failure::invalid(
            "This account has no such provider. Register it with CreateOpenIDConnectProvider.",
        ));
    }
    Ok(json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": { "Federated": arn },
        "Condition": { "StringEquals": { audience: client } },
    }))
}
