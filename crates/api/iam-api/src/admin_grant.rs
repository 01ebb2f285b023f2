//! [`AdminGrant`]: the admin actions that permit an IAM request in place of its `iam:` action (decision 0025).
//!
//! Each request maps to the action that MinIO checks for the same effect. MinIO has no roles, permissions boundaries,
//! tags or renaming, so no admin action permits those.

use std::collections::BTreeMap;
use std::fmt;

use iam::partial::{Scope, always_denies_synonym, may_allow};
use iam::{AccessRequest, Action, IdentityPolicies, Resource, authorize};
use identity::Status;

use crate::call::Attempt;
use crate::extension::status;

const ATTACH: &[Action] = &[Action::AdminAttachUserOrGroupPolicy, Action::AdminUpdatePolicyAssociation];
const DELETE_VERSION: &[Action] = &[Action::AdminDeletePolicy, Action::AdminCreatePolicy];
const READ_POLICY: &[Action] = &[Action::AdminGetPolicy, Action::AdminListUserPolicies];

/// The admin actions that permit a request: the caller needs one action of each list.
#[derive(Clone, Copy)]
pub(crate) struct AdminGrant(&'static [&'static [Action]]);

impl AdminGrant {
    /// Returns the grant that permits `call`, if there is one.
    pub(crate) fn of(call: &Attempt<'_>) -> Option<Self> {
        let creates_user = call.parameters.action().ok()? == "CreateUser";
        let exceeds_minio = creates_user && call.parameters.refuse(&["Tags", "PermissionsBoundary"]).is_err();
        Self::of_effect(call).filter(|_| !exceeds_minio)
    }

    /// Returns the admin actions whose explicit deny refuses `call`.
    pub(crate) fn synonyms(call: &Attempt<'_>) -> impl Iterator<Item = Action> {
        let narrower = call.parameters.action().ok().and_then(|name| narrower_action(call, name));
        Self::of_effect(call).into_iter().flat_map(Self::deniable).chain(narrower)
    }

    /// Returns whether the caller may hold a grant for some request with the action `name`.
    pub(crate) fn may_permit(call: &Attempt<'_>, name: &str) -> bool {
        let mut grants = Self::of_user_secret(name).into_iter().chain(Self::of_action(call, name));
        grants.any(|grant| grant.passes(call, |request, policies| may_allow(request, Scope::Exact, policies, None)))
    }

    /// Returns whether a deny of an admin action refuses every `request` with the action `name`.
    pub(crate) fn always_denies(call: &Attempt<'_>, name: &str, request: &AccessRequest<'_>) -> bool {
        let is_denied = |action| {
            let synonym = AccessRequest { action, resource: Resource::S3(""), ..*request };
            always_denies_synonym(request.action, &synonym, &call.caller.policies())
        };
        let refuses = |grant: Self| grant.deniable().any(is_denied);
        Self::of_action(call, name).is_some_and(refuses) && Self::of_user_secret(name).is_none_or(refuses)
            || narrower_action(call, name).is_some_and(is_denied)
    }

    fn deniable(self) -> impl Iterator<Item = Action> {
        let naming_effect = |choice: &&'static [Action]| match *choice {
            READ_POLICY => &READ_POLICY[..1],
            // MinIO has no versions. Both an update and a deletion of a policy remove old ones.
            DELETE_VERSION => &[],
            all => all,
        };
        self.0.iter().flat_map(naming_effect).copied()
    }

    fn of_effect(call: &Attempt<'_>) -> Option<Self> {
        let name = call.parameters.action().ok()?;
        Self::of_user_secret(name).filter(|_| is_about_user_secret(call)).or_else(|| Self::of_action(call, name))
    }

    fn of_user_secret(name: &str) -> Option<Self> {
        match name {
            "CreateAccessKey" | "UpdateAccessKey" => Some(Self(&[&[Action::AdminCreateUser]])),
            "DeleteAccessKey" => Some(Self(&[&[Action::AdminDeleteUser]])),
            _ => None,
        }
    }

    fn of_action(call: &Attempt<'_>, name: &str) -> Option<Self> {
        // The handlers ignore an empty parameter.
        let lacks = |names: &[&str]| names.iter().all(|name| call.parameters.optional(name).is_none());
        Some(Self(match name {
            "CreateUser" => &[&[Action::AdminCreateUser]],
            "UpdateUser" if lacks(&["NewUserName", "NewPath"]) => &[&[Action::AdminEnableUser]],
            "DeleteUser" => &[&[Action::AdminDeleteUser]],
            "ListUsers" => &[&[Action::AdminListUsers]],
            "GetUser" | "ListGroupsForUser" | "ListAttachedUserPolicies" | "ListUserPolicies" => {
                &[&[Action::AdminGetUser]]
            }

            "CreateAccessKey" => &[&[Action::AdminCreateServiceAccount]],
            "UpdateAccessKey" => &[&[Action::AdminUpdateServiceAccount]],
            "DeleteAccessKey" => &[&[Action::AdminRemoveServiceAccount]],
            "ListAccessKeys" | "GetAccessKeyLastUsed" => &[&[Action::AdminListServiceAccounts]],

            "CreateGroup" | "DeleteGroup" | "AddUserToGroup" | "RemoveUserFromGroup" => {
                &[&[Action::AdminAddUserToGroup]]
            }
            "UpdateGroup" if lacks(&["NewGroupName", "NewPath"]) => &[&[Action::AdminEnableGroup]],
            "ListGroups" => &[&[Action::AdminListGroups]],
            "GetGroup" | "ListAttachedGroupPolicies" | "ListGroupPolicies" => &[&[Action::AdminGetGroup]],

            "CreatePolicy" | "CreatePolicyVersion" | "SetDefaultPolicyVersion" => &[&[Action::AdminCreatePolicy]],
            "DeletePolicy" => &[&[Action::AdminDeletePolicy]],
            "DeletePolicyVersion" => &[DELETE_VERSION],
            "ListPolicies" | "ListEntitiesForPolicy" => &[&[Action::AdminListUserPolicies]],
            "GetPolicy" | "GetPolicyVersion" | "ListPolicyVersions" | "GetUserPolicy" | "GetGroupPolicy" => {
                &[READ_POLICY]
            }
            "AttachUserPolicy" | "DetachUserPolicy" | "AttachGroupPolicy" | "DetachGroupPolicy" => &[ATTACH],
            "PutUserPolicy" | "PutGroupPolicy" => &[&[Action::AdminCreatePolicy], ATTACH],
            "DeleteUserPolicy" | "DeleteGroupPolicy" => &[&[Action::AdminDeletePolicy], ATTACH],
            _ => return None,
        }))
    }

    /// Returns whether the policies of the caller allow this grant's actions.
    pub(crate) fn is_held(self, call: &Attempt<'_>) -> bool {
        self.passes(call, |request, policies| authorize(&(*request).into(), policies, None).is_ok())
    }

    fn passes(self, call: &Attempt<'_>, allows: fn(&AccessRequest<'_>, &IdentityPolicies<'_>) -> bool) -> bool {
        let (principal, policies, tags) = (&call.caller.principal, call.caller.policies(), BTreeMap::new());
        // The root user has all admin actions without a policy. They must not open IAM to the root user's sessions.
        if principal.is_root() && policies.session.is_none() {
            return false;
        }
        let context = call.context(&tags);
        let is_allowed = |&action: &Action| {
            let request = AccessRequest { principal, action, resource: Resource::S3(""), context: &context };
            allows(&request, &policies)
        };
        self.0.iter().all(|choice| choice.iter().any(is_allowed))
    }
}

impl fmt::Display for AdminGrant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.0.iter().filter_map(|choice| choice.first()).map(|action| action.name()).collect();
        formatter.write_str(&names.join(" and "))
    }
}

/// Returns the admin action that names the exact effect of the request `name`, where MinIO requires a wider one.
fn narrower_action(call: &Attempt<'_>, name: &str) -> Option<Action> {
    let disables = matches!(status(call), Ok(Some(Status::Disabled)));
    match name {
        "UpdateUser" if disables => Some(Action::AdminDisableUser),
        "UpdateAccessKey" if disables && is_about_user_secret(call) => Some(Action::AdminDisableUser),
        "UpdateGroup" if disables => Some(Action::AdminDisableGroup),
        "RemoveUserFromGroup" => Some(Action::AdminRemoveUserFromGroup),
        _ => None,
    }
}

/// Returns whether `call` addresses the access key that is named like its user. In MinIO, that key is the user itself
/// and not a service account.
fn is_about_user_secret(call: &Attempt<'_>) -> bool {
    let user = call.user_name().ok().flatten();
    user.zip(call.parameters.optional("AccessKeyId")).is_some_and(|(user, key)| user.eq_ignore_ascii_case(key))
}
