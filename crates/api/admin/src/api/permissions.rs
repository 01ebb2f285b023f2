//! The permissions of routes in the OpenAPI document, and the route that reports those of the caller.

use admin_wire::permissions::Permissions;
use admin_wire::request;
use axum::Json;
use axum::routing::{MethodFilter, MethodRouter};
use iam::{Action, Guarded};
use serde_json::json;
use utoipa_axum::router::UtoipaMethodRouter;

use super::AdminState;
use crate::permission::{Caller, Permission};

type Route = UtoipaMethodRouter<AdminState>;

/// Makes a route require `needed`, and states that in the route's documentation.
pub(super) fn guard((schemas, mut paths, route): Route, needed: Permission) -> UtoipaMethodRouter<Guarded<AdminState>> {
    let listed = match needed {
        Permission::Signature => json!([]),
        Permission::AnyOf(actions) => actions.iter().map(|action| action.name()).collect(),
        Permission::UnlessDenied(action, _) => json!([action.name()]),
        Permission::Root => json!(["root"]),
    };
    let mut guarded = MethodRouter::new();
    for item in paths.paths.values_mut() {
        for (method, operation) in [
            (MethodFilter::GET, &mut item.get),
            (MethodFilter::PUT, &mut item.put),
            (MethodFilter::POST, &mut item.post),
            (MethodFilter::PATCH, &mut item.patch),
            (MethodFilter::DELETE, &mut item.delete),
        ] {
            let Some(operation) = operation else { continue };
            guarded = guarded.on(method, needed.guard(route.clone()));
            let details = operation.description.take().unwrap_or_default();
            operation.description = Some(format!("Requires {needed}.\n\n{details}").trim_end().to_owned());
            operation.extensions.get_or_insert_default().insert("x-permissions".to_owned(), listed.clone());
        }
    }
    (schemas, paths, guarded)
}

/// Returns the admin permissions of the caller.
#[utoipa::path(get, path = request::own_permissions::PATH, tag = "accounts", responses((status = 200, body = Permissions)))]
pub(crate) async fn own_permissions(caller: Caller) -> Json<Permissions> {
    let allowed = Action::ALL.iter().filter(|action| action.is_admin() && caller.may(**action));
    Json(Permissions {
        root: caller.known.is_cluster_root(),
        actions: allowed.map(|action| action.name().to_owned()).collect(),
    })
}
