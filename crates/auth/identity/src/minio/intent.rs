//! Translates an admin request into the IAM requests with the same effect, so that their denials apply (decision 0025).

use std::collections::BTreeSet;
use std::sync::Arc;

use iam::{Action, Target};

use super::{Attachment, all};
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::grants::HolderKind;
use crate::holder::Status;
use crate::import::ForeignIdentity;
use crate::name::fold;
use crate::record::{Grants, GroupRecord, PolicyRecord, UserRecord};
use crate::transaction::Transaction;
use crate::{arn, managed, policy};

/// The maximum number of policies in one request. No user or group can have more.
const POLICIES_MAX: usize = 100;

/// The operation of an admin request on the identities of the cluster's own account.
pub enum Intent {
    /// It lists all entities of a kind: `user`, `group` or `policy`.
    List(Action, &'static str),
    /// It performs the actions on a user, or on the root user for `None`.
    User(&'static [Action], Option<String>),
    /// It performs the action on every user.
    EveryUser(Action),
    /// It performs the action on a group.
    Group(Action, String),
    /// It performs the actions on a policy.
    Policy(&'static [Action], String),
    /// It creates a user, or sets its secret and status.
    PutUser(String, Status),
    /// It sets the status of a user.
    SetUserStatus(String, Status),
    /// It deletes a user with its keys, memberships and policies.
    DeleteUser(String),
    /// It adds the members to a group, which it creates if necessary.
    AddMembers(String, Vec<String>),
    /// It deletes a group with its policies.
    DeleteGroup(String),
    /// It creates a policy or replaces its document.
    PutPolicy(String),
    /// It changes the attachments of a user or group.
    Attach((HolderKind, String), Attachment, BTreeSet<String>),
    /// It imports an identity.
    Import(String, ForeignIdentity),
}

/// The part of the directory that authorization needs. It reads only names and tags, and changes nothing.
pub struct Resolver(Arc<Directory>);

impl Resolver {
    /// Returns the resolver for `directory`.
    pub fn new(directory: Arc<Directory>) -> Self {
        Self(directory)
    }

    /// Returns the name of the root user, which is its access key.
    pub fn root_name(&self) -> &str {
        self.0.root_key().as_str()
    }

    /// Returns the name of the user who owns the service account `id`, if there is one.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn key_owner(&self, id: String) -> Result<Option<String>> {
        let key = self.0.minio().service_account(id).await?;
        Ok(key.map(|key| key.user.unwrap_or_else(|| self.root_name().to_owned())))
    }

    /// Returns the targets of `intent`. A missing entity has the ARN that it would get.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn targets(&self, intent: Intent) -> Result<Vec<Target>> {
        let translate = move |transaction: &Transaction<'_>, account: &str| {
            let mut translation = Translation { transaction, account, targets: Vec::new() };
            translation.add(intent)?;
            Ok(translation.targets)
        };
        self.0.minio().view(translate).await
    }
}

/// The targets that have been found so far.
struct Translation<'a, 'b> {
    transaction: &'a Transaction<'b>,
    account: &'a str,
    targets: Vec<Target>,
}

impl Translation<'_, '_> {
    fn add(&mut self, intent: Intent) -> Result<()> {
        match intent {
            Intent::List(action, kind) => self.targets.push(Target::new(action, arn::of(self.account, kind, "/", ""))),
            Intent::User(actions, Some(name)) => {
                let user = self.user(&name)?;
                actions.iter().for_each(|action| self.targets.push(self.on_user(*action, &user)));
            }
            Intent::User(actions, None) => self.add_each(actions, &arn::of(self.account, "root", "", "")),
            Intent::EveryUser(action) => {
                for user in all(self.transaction, self.account)? {
                    self.targets.push(self.on_user(action, &user));
                }
            }
            Intent::Group(action, name) => self.targets.push(self.on_group(action, &self.group(&name)?)),
            Intent::Policy(actions, name) => self.add_each(actions, &self.policy_arn(&name)?),
            Intent::PutUser(name, status) => {
                let user = self.user(&name)?;
                self.add_if(user.id.is_empty(), self.on_user(Action::CreateUser, &user));
                self.add_if(user.status != status, self.on_user(Action::UpdateUser, &user));
                self.add_if(user.keys.iter().any(|key| key.id == name), self.on_user(Action::UpdateAccessKey, &user));
                self.targets.push(self.on_user(Action::CreateAccessKey, &user));
            }
            Intent::SetUserStatus(name, status) => {
                let user = self.user(&name)?;
                let activates = status.is_enabled() && user.keys.iter().any(|key| key.id == name && !key.active);
                self.targets.push(self.on_user(Action::UpdateUser, &user));
                self.add_if(activates, self.on_user(Action::UpdateAccessKey, &user));
            }
            Intent::DeleteUser(name) => {
                let user = self.user(&name)?;
                self.targets.push(self.on_user(Action::DeleteUser, &user));
                self.add_if(!user.keys.is_empty(), self.on_user(Action::DeleteAccessKey, &user));
                self.add_if(!user.grants.inline.is_empty(), self.on_user(Action::DeleteUserPolicy, &user));
                user.groups
                    .into_iter()
                    .try_for_each(|own| self.add(Intent::Group(Action::RemoveUserFromGroup, own)))?;
                self.attach((HolderKind::User, name), Attachment::Replace, &BTreeSet::new())?;
            }
            Intent::AddMembers(name, members) => {
                let group = self.group(&name)?;
                self.add_if(group.id.is_empty(), self.on_group(Action::CreateGroup, &group));
                self.add_if(!members.is_empty(), self.on_group(Action::AddUserToGroup, &group));
            }
            Intent::DeleteGroup(name) => {
                let group = self.group(&name)?;
                self.targets.push(self.on_group(Action::DeleteGroup, &group));
                self.add_if(!group.grants.inline.is_empty(), self.on_group(Action::DeleteGroupPolicy, &group));
                self.attach((HolderKind::Group, name), Attachment::Replace, &BTreeSet::new())?;
            }
            Intent::PutPolicy(name) => {
                let is_new = self.transaction.find::<PolicyRecord>(self.account, &fold(&name))?.is_none();
                // A new policy with the name of a built-in one replaces that policy for its users.
                let replaces = !is_new || managed::named(&name).is_some();
                self.add_if(is_new, Target::new(Action::CreatePolicy, arn::of(self.account, "policy", "/", &name)));
                self.add_if(replaces, Target::new(Action::CreatePolicyVersion, self.policy_arn(&name)?));
            }
            Intent::Attach(holder, change, names) => self.attach(holder, change, &names)?,
            Intent::Import(name, identity) => self.import(name, identity)?,
        }
        Ok(())
    }

    fn import(&mut self, name: String, identity: ForeignIdentity) -> Result<()> {
        match identity {
            ForeignIdentity::Policy(_) => {
                self.add_each(&[Action::CreatePolicy], &arn::of(self.account, "policy", "/", &name));
                Ok(())
            }
            ForeignIdentity::Group(policies, _) => {
                self.add(Intent::Group(Action::CreateGroup, name.clone()))?;
                self.attach((HolderKind::Group, name), Attachment::Attach, &policies)
            }
            ForeignIdentity::User { policies, groups, boundary, .. } => {
                let boundary = boundary.map(|name| self.policy_arn(&name)).transpose()?;
                self.targets.push(Target { boundary, ..self.on_user(Action::CreateUser, &self.user(&name)?) });
                groups.into_iter().try_for_each(|group| self.add(Intent::Group(Action::AddUserToGroup, group)))?;
                self.attach((HolderKind::User, name), Attachment::Attach, &policies)
            }
            ForeignIdentity::Key { user, .. } => self.add(Intent::User(&[Action::CreateAccessKey], user)),
        }
    }

    fn attach(
        &mut self,
        (kind, name): (HolderKind, String),
        change: Attachment,
        names: &BTreeSet<String>,
    ) -> Result<()> {
        // Each target has a copy of the holder's name and tags.
        if POLICIES_MAX < names.len() {
            return Err(Error::LimitExceeded { what: "PoliciesAttached", limit: POLICIES_MAX });
        }
        let ([attach, detach], Grants { attached, .. }) = if kind == HolderKind::Group {
            let group = self.group(&name)?;
            ([Action::AttachGroupPolicy, Action::DetachGroupPolicy].map(|it| self.on_group(it, &group)), group.grants)
        } else {
            let user = self.user(&name)?;
            ([Action::AttachUserPolicy, Action::DetachUserPolicy].map(|it| self.on_user(it, &user)), user.grants)
        };
        let present = BTreeSet::from_iter(attached.iter().map(|arn| policy::name_of(arn)));
        // A policy that needs no change now is a target too, because it may need one when the request is applied.
        let (named, target) =
            if change == Attachment::Detach { (names - &present, &detach) } else { (names.clone(), &attach) };
        for name in &named {
            self.targets.push(Target { policy: Some(self.policy_arn(name)?), ..target.clone() });
        }
        for arn in attached {
            let removal = if names.contains(&policy::name_of(&arn)) { Attachment::Detach } else { Attachment::Replace };
            self.add_if(change == removal, Target { policy: Some(arn), ..detach.clone() });
        }
        Ok(())
    }

    fn add_if(&mut self, applies: bool, target: Target) {
        self.targets.extend(applies.then_some(target));
    }

    fn add_each(&mut self, actions: &[Action], arn: &str) {
        self.targets.extend(actions.iter().map(|action| Target::new(*action, arn.to_owned())));
    }

    /// Loads a user. A missing one has an empty ID.
    fn user(&self, name: &str) -> Result<UserRecord> {
        let found = self.transaction.find(self.account, &fold(name))?;
        Ok(found.unwrap_or_else(|| UserRecord::new(name.to_owned(), String::new(), 0)))
    }

    /// Loads a group. A missing one has an empty ID.
    fn group(&self, name: &str) -> Result<GroupRecord> {
        let found = self.transaction.find(self.account, &fold(name))?;
        Ok(found.unwrap_or_else(|| GroupRecord::new(name.to_owned(), String::new(), 0)))
    }

    fn on_user(&self, action: Action, user: &UserRecord) -> Target {
        Target { tags: user.tags.clone(), ..Target::new(action, arn::of(self.account, "user", &user.path, &user.name)) }
    }

    fn on_group(&self, action: Action, group: &GroupRecord) -> Target {
        Target::new(action, arn::of(self.account, "group", &group.path, &group.name))
    }

    /// Returns the ARN of a policy. The account's own one takes precedence if its name has the same letter case.
    fn policy_arn(&self, name: &str) -> Result<String> {
        let own: Option<PolicyRecord> = self.transaction.find(self.account, &fold(name))?;
        Ok(match (own, managed::named(name)) {
            (Some(own), builtin) if own.name == name || builtin.is_none() => {
                arn::of(self.account, "policy", &own.path, &own.name)
            }
            (_, Some(builtin)) => managed::arn(builtin),
            (_, None) => arn::of(self.account, "policy", "/", name),
        })
    }
}
