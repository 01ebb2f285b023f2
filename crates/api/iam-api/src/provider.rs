//! The IAM actions on OpenID Connect identity providers.

use s3_wire::xml::Writer;

use crate::call::Call;
use crate::error::Result;
use crate::response::{write_tags, write_texts, write_time};

/// Handles CreateOpenIDConnectProvider.
pub(crate) async fn create_provider(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let parameters = &call.parameters;
    parameters.refuse(&["ContextProvider", "IdentityCenterInstanceArn"])?;
    let url = parameters.required("Url")?.to_owned();
    let (client_ids, thumbprints) = (parameters.list("ClientIDList"), parameters.list("ThumbprintList"));
    let tags = parameters.tags()?;
    let provider = call.directory().providers().create(call.account(), url, client_ids, thumbprints, tags).await?;
    document.text("OpenIDConnectProviderArn", &provider.arn);
    write_tags(document, &provider.tags);
    Ok(())
}

/// Handles GetOpenIDConnectProvider.
pub(crate) async fn get_provider(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    let provider = call.directory().providers().find(call.account(), arn(call)?).await?;
    document.text("Url", &provider.url);
    write_texts(document, "ClientIDList", &provider.client_ids);
    write_texts(document, "ThumbprintList", &provider.thumbprints);
    write_time(document, "CreateDate", provider.created);
    write_tags(document, &provider.tags);
    Ok(())
}

/// Handles ListOpenIDConnectProviders.
pub(crate) async fn list_providers(call: &Call<'_>, document: &mut Writer) -> Result<()> {
    document.open("OpenIDConnectProviderList");
    for provider in call.directory().providers().list(call.account()).await? {
        document.open("member");
        document.text("Arn", &provider.arn);
        document.close();
    }
    document.close();
    Ok(())
}

/// Handles DeleteOpenIDConnectProvider.
pub(crate) async fn delete_provider(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    Ok(call.directory().providers().delete(call.account(), arn(call)?).await?)
}

/// Handles AddClientIDToOpenIDConnectProvider.
pub(crate) async fn add_client_id(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let client_id = call.parameters.required("ClientID")?.to_owned();
    Ok(call.directory().providers().add_client(call.account(), arn(call)?, client_id).await?)
}

/// Handles RemoveClientIDFromOpenIDConnectProvider.
pub(crate) async fn remove_client_id(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let client_id = call.parameters.required("ClientID")?.to_owned();
    Ok(call.directory().providers().remove_client(call.account(), arn(call)?, client_id).await?)
}

/// Handles UpdateOpenIDConnectProviderThumbprint.
pub(crate) async fn update_thumbprint(call: &Call<'_>, _: &mut Writer) -> Result<()> {
    let thumbprints = call.parameters.list("ThumbprintList");
    Ok(call.directory().providers().set_thumbprints(call.account(), arn(call)?, thumbprints).await?)
}

fn arn(call: &Call<'_>) -> Result<String> {
    Ok(call.parameters.required("OpenIDConnectProviderArn")?.to_owned())
}
