//! The accounts page. Each account has its own buckets and users.

use admin_wire::accounts::{Account, Accounts, CreatedAccount, NewAccount};
use axum::response::Response;
use http::Method;
use maud::html;
use serde_json::json;

use crate::failure::Result;
use crate::pages::connect;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{moment, name};
use crate::view::{Page, form};
use crate::visit::Visit;

const COLUMNS: [Column; 4] =
    [Column::Text("Name"), Column::Text("Account ID"), Column::Extra("Created"), Column::Controls("Actions")];

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    let Accounts { mut accounts } = visit.api().status("accounts").await?;
    accounts.retain(|account| account.name != iam::Account::root().display_name());
    let row = |account: &Account| {
        html! {
            td { (name(&account.name)) small { (name(account.email.as_deref().unwrap_or_default())) } }
            td { code { (account.account_id) } }
            td.extra { (moment(account.created)) }
            td { (form::action(visit, "delete", "Remove", &[("name", &account.name)])) }
        }
    };
    let (rows, pager) = paged(visit, &accounts, ROWS_SIZE_MAX, row);
    let fields = html! { (form::required("Name", "name", "")) (form::input("Email (optional)", "email", "")) };
    let empty = "No additional accounts. Each account has its own buckets and users.";
    let page = Page::new(visit, "Accounts").tools(form::dialog(visit, "create", ["New account", "Create"], fields));
    Ok(page.render(html! { section.card { (table(&COLUMNS, &rows, empty)) (pager) } }))
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    let new =
        NewAccount { name: visit.required("name")?.to_owned(), email: visit.required("email").ok().map(str::to_owned) };
    let created: CreatedAccount =
        visit.api().admin(Method::POST, &["accounts"]).body(json!(new).to_string()).json().await?;
    Ok(connect::reveal(visit, [&created.access_key, &created.secret_key], "", &visit.here()))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    let name = visit.required("name")?;
    visit.confirm(format!("Remove the account {name}?"))?;
    visit.api().admin(Method::DELETE, &["accounts", name]).run().await?;
    visit.done("The account was removed.")
}
