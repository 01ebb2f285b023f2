//! The dispatch table of all IAM and STS actions, with the required permission and the handler of each.

use iam::Action;
use s3_wire::xml::Writer;

use crate::call::{Attempt, Subject};
use crate::error::{CallError, Result};
use crate::response::{self, IAM_NAMESPACE, STS_NAMESPACE};
use crate::{
    absent, access_key, account, attachment, certificate, external, group, inline_policy, policy, provider, role,
    session, user, web_identity,
};

/// Returns the argument of a handler. A handler that assumes a role gets no permit, because the trust policy issues it.
macro_rules! argument {
    ($attempt:ident, $action:ident, RoleToTake) => {
        $attempt
    };
    ($attempt:ident, $action:ident, $subject:ident) => {
        &$attempt.permit(Action::$action, Subject::$subject).await?
    };
}

/// Declares the name, handler, required permission and target resource of each IAM and STS action.
macro_rules! calls {
    ($($namespace:ident { $($name:literal => $module:ident :: $function:ident, $action:ident on $subject:ident;)* })*) => {
        /// Authorizes and runs the action `name`, and returns the XML response.
        pub(crate) async fn run(attempt: &Attempt<'_>, name: &str) -> Result<String> {
            match name {
                $($($name => {
                    let call = argument!(attempt, $action, $subject);
                    let mut document = Writer::in_namespace(concat!($name, "Response"), $namespace);
                    document.open(concat!($name, "Result"));
                    $module::$function(call, &mut document).await?;
                    document.close();
                    Ok(response::finish(document, &call.request_id))
                })*)*
                _ => Err(CallError::unknown_action(name)),
            }
        }

        /// Returns the action `name` as a static string for logs and metrics, or `None` if it is no known IAM or STS
        /// action.
        pub fn known_name(name: &str) -> Option<&'static str> {
            match name {
                $($($name => Some($name),)*)*
                _ => None,
            }
        }

        /// The name of every IAM and STS action, with its required permission and its target.
        pub(crate) const ALL: &[(&str, Action, Subject)] = &[$($(($name, Action::$action, Subject::$subject),)*)*];
    };
}

calls! {
    IAM_NAMESPACE {
        "CreateUser" => user::create_user, CreateUser on NewUser;
        "GetUser" => user::get_user, GetUser on User;
        "UpdateUser" => user::update_user, UpdateUser on User;
        "DeleteUser" => user::delete_user, DeleteUser on User;
        "ListUsers" => user::list_users, ListUsers on UsersBelow;
        "TagUser" => user::tag_user, TagUser on User;
        "UntagUser" => user::untag_user, UntagUser on User;
        "ListUserTags" => user::list_user_tags, ListUserTags on User;
        "PutUserPermissionsBoundary" => user::put_boundary, PutUserPermissionsBoundary on User;
        "DeleteUserPermissionsBoundary" => user::delete_boundary, DeleteUserPermissionsBoundary on User;
        "CreateAccessKey" => access_key::create_access_key, CreateAccessKey on User;
        "UpdateAccessKey" => access_key::update_access_key, UpdateAccessKey on User;
        "DeleteAccessKey" => access_key::delete_access_key, DeleteAccessKey on User;
        "ListAccessKeys" => access_key::list_access_keys, ListAccessKeys on User;
        "GetAccessKeyLastUsed" => access_key::get_access_key_last_used, GetAccessKeyLastUsed on KeyHolder;
        "CreateGroup" => group::create_group, CreateGroup on NewGroup;
        "GetGroup" => group::get_group, GetGroup on Group;
        "UpdateGroup" => group::update_group, UpdateGroup on Group;
        "DeleteGroup" => group::delete_group, DeleteGroup on Group;
        "ListGroups" => group::list_groups, ListGroups on GroupsBelow;
        "ListGroupsForUser" => group::list_groups_for_user, ListGroupsForUser on User;
        "AddUserToGroup" => group::add_user_to_group, AddUserToGroup on Group;
        "RemoveUserFromGroup" => group::remove_user_from_group, RemoveUserFromGroup on Group;
        "CreatePolicy" => policy::create_policy, CreatePolicy on NewPolicy;
        "GetPolicy" => policy::get_policy, GetPolicy on Policy;
        "DeletePolicy" => policy::delete_policy, DeletePolicy on Policy;
        "ListPolicies" => policy::list_policies, ListPolicies on PoliciesBelow;
        "CreatePolicyVersion" => policy::create_policy_version, CreatePolicyVersion on Policy;
        "GetPolicyVersion" => policy::get_policy_version, GetPolicyVersion on Policy;
        "DeletePolicyVersion" => policy::delete_policy_version, DeletePolicyVersion on Policy;
        "ListPolicyVersions" => policy::list_policy_versions, ListPolicyVersions on Policy;
        "SetDefaultPolicyVersion" => policy::set_default_policy_version, SetDefaultPolicyVersion on Policy;
        "ListEntitiesForPolicy" => policy::list_entities_for_policy, ListEntitiesForPolicy on Policy;
        "AttachUserPolicy" => attachment::attach_user_policy, AttachUserPolicy on User;
        "DetachUserPolicy" => attachment::detach_user_policy, DetachUserPolicy on User;
        "ListAttachedUserPolicies" => attachment::list_attached_user_policies, ListAttachedUserPolicies on User;
        "AttachGroupPolicy" => attachment::attach_group_policy, AttachGroupPolicy on Group;
        "DetachGroupPolicy" => attachment::detach_group_policy, DetachGroupPolicy on Group;
        "ListAttachedGroupPolicies" => attachment::list_attached_group_policies, ListAttachedGroupPolicies on Group;
        "AttachRolePolicy" => attachment::attach_role_policy, AttachRolePolicy on Role;
        "DetachRolePolicy" => attachment::detach_role_policy, DetachRolePolicy on Role;
        "ListAttachedRolePolicies" => attachment::list_attached_role_policies, ListAttachedRolePolicies on Role;
        "PutUserPolicy" => inline_policy::put_user_policy, PutUserPolicy on User;
        "GetUserPolicy" => inline_policy::get_user_policy, GetUserPolicy on User;
        "DeleteUserPolicy" => inline_policy::delete_user_policy, DeleteUserPolicy on User;
        "ListUserPolicies" => inline_policy::list_user_policies, ListUserPolicies on User;
        "PutGroupPolicy" => inline_policy::put_group_policy, PutGroupPolicy on Group;
        "GetGroupPolicy" => inline_policy::get_group_policy, GetGroupPolicy on Group;
        "DeleteGroupPolicy" => inline_policy::delete_group_policy, DeleteGroupPolicy on Group;
        "ListGroupPolicies" => inline_policy::list_group_policies, ListGroupPolicies on Group;
        "PutRolePolicy" => inline_policy::put_role_policy, PutRolePolicy on Role;
        "GetRolePolicy" => inline_policy::get_role_policy, GetRolePolicy on Role;
        "DeleteRolePolicy" => inline_policy::delete_role_policy, DeleteRolePolicy on Role;
        "ListRolePolicies" => inline_policy::list_role_policies, ListRolePolicies on Role;
        "CreateRole" => role::create_role, CreateRole on NewRole;
        "GetRole" => role::get_role, GetRole on Role;
        "UpdateRole" => role::update_role, UpdateRole on Role;
        "UpdateRoleDescription" => role::update_role_description, UpdateRoleDescription on Role;
        "UpdateAssumeRolePolicy" => role::update_assume_role_policy, UpdateAssumeRolePolicy on Role;
        "DeleteRole" => role::delete_role, DeleteRole on Role;
        "ListRoles" => role::list_roles, ListRoles on RolesBelow;
        "TagRole" => role::tag_role, TagRole on Role;
        "UntagRole" => role::untag_role, UntagRole on Role;
        "ListRoleTags" => role::list_role_tags, ListRoleTags on Role;
        "PutRolePermissionsBoundary" => role::put_boundary, PutRolePermissionsBoundary on Role;
        "DeleteRolePermissionsBoundary" => role::delete_boundary, DeleteRolePermissionsBoundary on Role;
        "CreateOpenIDConnectProvider" => provider::create_provider, CreateOpenIdConnectProvider on NewProvider;
        "GetOpenIDConnectProvider" => provider::get_provider, GetOpenIdConnectProvider on Provider;
        "ListOpenIDConnectProviders" => provider::list_providers, ListOpenIdConnectProviders on Everything;
        "DeleteOpenIDConnectProvider" => provider::delete_provider, DeleteOpenIdConnectProvider on Provider;
        "AddClientIDToOpenIDConnectProvider" => provider::add_client_id, AddClientIdToOpenIdConnectProvider on Provider;
        "RemoveClientIDFromOpenIDConnectProvider" => provider::remove_client_id, RemoveClientIdFromOpenIdConnectProvider on Provider;
        "UpdateOpenIDConnectProviderThumbprint" => provider::update_thumbprint, UpdateOpenIdConnectProviderThumbprint on Provider;
        "ListInstanceProfilesForRole" => absent::list_instance_profiles_for_role, ListInstanceProfilesForRole on Role;
        "GetLoginProfile" => absent::login_profile, GetLoginProfile on User;
        "DeleteLoginProfile" => absent::login_profile, DeleteLoginProfile on User;
        "ListMFADevices" => absent::list_mfa_devices, ListMfaDevices on User;
        "ListVirtualMFADevices" => absent::list_virtual_mfa_devices, ListVirtualMfaDevices on Everything;
        "ListSigningCertificates" => absent::list_signing_certificates, ListSigningCertificates on User;
        "ListSSHPublicKeys" => absent::list_ssh_public_keys, ListSshPublicKeys on User;
        "ListServiceSpecificCredentials" => absent::list_service_specific_credentials, ListServiceSpecificCredentials on User;
        "GetAccountSummary" => account::get_account_summary, GetAccountSummary on Everything;
    }
    STS_NAMESPACE {
        "GetCallerIdentity" => session::get_caller_identity, GetCallerIdentity on Oneself;
        "GetSessionToken" => session::get_session_token, GetSessionToken on Oneself;
        "AssumeRole" => session::assume_role, AssumeRole on RoleToTake;
        "AssumeRoleWithCertificate" => certificate::assume_role, AssumeRoleWithCertificate on Oneself;
        "AssumeRoleWithLDAPIdentity" => external::by_password, AssumeRoleWithLdapIdentity on Oneself;
        "AssumeRoleWithWebIdentity" => web_identity::assume_role, AssumeRoleWithWebIdentity on RoleToTake;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_action_needs_the_permission_of_its_name() {
        for (name, action, _) in ALL {
            let own = action.name().split_once(':').unwrap().1;
            assert_eq!(*name, own);
        }
    }
}
