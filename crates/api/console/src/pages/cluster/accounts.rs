//! The accounts page. Each account has its own buckets and users.

use admin_wire::accounts::{Account, Accounts, CreatedAccount, NewAccount};
use admin_wire::request;
use axum::response::Response;
use maud::html;

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::connect;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{name, time_tag};
use crate::view::{Page, form};

const COLUMNS: [Column; 4] =
    [Column::Text("Name"), Column::Text("Account ID"), Column::Extra("Created"), Column::Controls("Actions")];

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let Accounts { mut accounts } = request.api().admin(request::list_accounts()).await?;
    accounts.retain(|account| account.name != iam::Account::root().display_name());
    let row = |account: &Account| {
        html! {
            td { (name(&account.name)) small { (name(account.email.as_deref().unwrap_or_default())) } }
            td { code { (account.account_id) } }
            td.extra { (time_tag(account.created)) }
            td { (form::action(request, "delete", "Remove", &[("name", &account.name)])) }
        }
    };
    let (rows, pager) = paged(request, &accounts, ROWS_SIZE_MAX, row);
    let fields = html! { (form::required("Name", "name", "")) (form::input("Email (optional)", "email", "")) };
    let empty = "No additional accounts. Each account has its own buckets and users.";
    let page = Page::new(request, "Accounts").tools(form::dialog(request, "create", ["New account", "Create"], fields));
    Ok(page.render(html! { section.card { (table(&COLUMNS, &rows, empty)) (pager) } }))
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let new = NewAccount {
        name: request.required("name")?.to_owned(),
        email: request.required("email").ok().map(str::to_owned),
    };
    let created: CreatedAccount = request.api().admin(request::create_account(&new)).await?;
    Ok(connect::reveal(request, [&created.access_key, &created.secret_key], "", &request.here()))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let name = request.required("name")?;
    request.confirm(format!("Remove the account {name}?"))?;
    request.api().admin(request::remove_account(name)).await?;
    request.done("The account was removed.")
}
