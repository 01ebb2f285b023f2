//! Applies the changes that a migration source has made to an identity since its import (decision 0022).
//!
//! This is a three-way merge with [`Copied`] as its base, so a change that was made in this store stays.

use std::collections::BTreeSet;

use iam::{Account, revision};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::access_key::{self, Holder, KeyHolder};
use crate::dialect::PolicyText;
use crate::directory::Directory;
use crate::error::Result;
use crate::grants::{self, HolderKind};
use crate::holder::{self, Status};
use crate::import::{ForeignIdentity, canonical, parse, policy_arn};
use crate::name::fold;
use crate::record::{GroupRecord, KeyOwner, KeyRecord, PolicyRecord, UserRecord, VersionRecord};
use crate::seal::Seals;
use crate::transaction::{Quotas, Transaction};
use crate::{group, policy};

/// The rights that an identity had in the migration source at its last import. It contains no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Copied {
    /// The creation time in this store, which tells the identity from a later one of the same name.
    created: u64,
    /// Whether a user, group or key was enabled.
    pub enabled: bool,
    policies: BTreeSet<String>,
    /// The groups of a user.
    pub groups: BTreeSet<String>,
    /// The digest of the document of a policy, or of a key's own policy.
    document: Option<String>,
    /// The digests of the parts of that document.
    statements: BTreeSet<String>,
    expires: Option<u64>,
    /// The digest of a key's encrypted secret in this store.
    sealed: Option<String>,
}

/// Whether this store has all policies and groups of an identity, with the rights that they have in the source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dependencies {
    /// It has all of them.
    Imported,
    /// One is absent or different, so the identity must not gain any.
    Lacking,
}

impl Copied {
    fn new(identity: &ForeignIdentity, created: u64) -> Self {
        let empty = Self { created, ..Self::default() };
        match identity.clone() {
            ForeignIdentity::Policy(text) => empty.with_policy(Some(&text)),
            ForeignIdentity::Group(policies, status) => Self { policies, enabled: status.is_enabled(), ..empty },
            ForeignIdentity::User { policies, groups, status, .. } => {
                Self { policies, groups, enabled: status.is_enabled(), ..empty }
            }
            ForeignIdentity::Key { active, expires, policy, .. } => {
                Self { enabled: active, expires, ..empty }.with_policy(policy.as_ref())
            }
        }
    }

    fn with_policy(self, text: Option<&PolicyText>) -> Self {
        let statements = text.iter().flat_map(|text| revision::part_texts(&parse(text)));
        Self { document: text.map(digest_of), statements: statements.map(|text| digest(&text)).collect(), ..self }
    }

    /// Returns the base for an identity without a record. The changes from it only restrict: they disable the identity,
    /// or give a key its first expiry or policy.
    #[must_use]
    pub fn unrestricted(self) -> Self {
        Self { enabled: true, document: None, expires: None, sealed: None, ..self }
    }

    /// Returns the policy `own` after the source's change to `next`. An edited policy receives only the revocations.
    fn merge(&self, own: Option<&PolicyText>, next: Option<&PolicyText>) -> Result<Option<PolicyText>> {
        if next.map(digest_of) == self.document {
            return Ok(own.cloned());
        }
        if own.map(digest_of) == self.document {
            return Ok(next.cloned());
        }
        let Some((own, next)) = own.zip(next) else { return Ok(own.cloned()) };
        let mut policy = parse(own);
        let narrowed = revision::narrowed(&policy, &parse(next), &|text| self.statements.contains(&digest(text)));
        let Some(mut statements) = narrowed.filter(|_| policy.is_object()) else { return Ok(Some(own.clone())) };
        if statements.is_empty() {
            // A policy needs a statement. No bucket can have this name.
            statements.push(json!({"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::-/-"]}));
        }
        policy["Statement"] = statements.into();
        let merged = PolicyText { document: policy.to_string(), dialect: own.dialect };
        merged.compile()?;
        Ok(Some(merged))
    }

    /// Returns the part of the change from `base` that grants nothing. A user who would keep a revoked right is
    /// disabled, because a removal without its replacement could drop a `Deny`.
    fn without_additions(self, base: &Self, kind: HolderKind) -> Self {
        let is_within = |a: &Self, b: &Self| a.policies.is_subset(&b.policies) && a.groups.is_subset(&b.groups);
        let enabled = self.enabled && base.enabled;
        if is_within(&self, base) {
            return Self { enabled, ..self };
        }
        Self { enabled: enabled && (kind != HolderKind::User || is_within(base, &self)), ..base.clone() }
    }
}

impl Directory {
    /// Returns the base for later changes of `identity`, or `None` if this store has no record of that name.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`], [`crate::Error::Damaged`].
    pub async fn copied(&self, name: String, identity: ForeignIdentity) -> Result<Option<Copied>> {
        self.documents.view(move |transaction| find_copied(transaction, &name, &identity)).await
    }

    /// Applies the changes from `base` to `identity` atomically. Returns the next base.
    ///
    /// # Errors
    ///
    /// Those of [`Directory::import`].
    pub async fn import_changes(
        &self,
        name: String,
        identity: ForeignIdentity,
        base: Copied,
        dependencies: Dependencies,
    ) -> Result<Copied> {
        self.check_foreign(&name, &identity)?;
        let (seals, now) = (self.documents.seals().await?, self.documents.now());
        let sealed = match &identity {
            ForeignIdentity::Key { secret_key, .. } => {
                self.documents.seal_key(&name, secret_key.expose()).await?.sealed
            }
            _ => String::new(),
        };
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.quotas = Quotas::Minio;
            let Some(next) = find_copied(transaction, &name, &identity)?.filter(|it| it.created == base.created) else {
                return Ok(base.clone());
            };
            let kind = match &identity {
                ForeignIdentity::Policy(text) => {
                    return change_policy(transaction, (&name, text), &base, now).map(|()| next);
                }
                ForeignIdentity::Key { .. } => {
                    let sealed = change_key(transaction, &seals, (&name, &identity), &base, &sealed)?;
                    return Ok(Copied { sealed, ..next });
                }
                ForeignIdentity::Group(..) => HolderKind::Group,
                ForeignIdentity::User { .. } => HolderKind::User,
            };
            let next = if dependencies == Dependencies::Lacking { next.without_additions(&base, kind) } else { next };
            change_holder(transaction, &(kind, name.clone()), &base, &next).map(|()| next)
        };
        self.documents.change(change).await
    }

    /// Disables the imported user `name`, whom the source has deleted. Returns whether the user was enabled.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`], [`crate::Error::Damaged`].
    pub async fn revoke_imported_user(&self, name: String, base: Copied) -> Result<bool> {
        let change = move |transaction: &mut Transaction<'_>| {
            let root = Account::root();
            let user = transaction.find::<UserRecord>(root.account_id(), &fold(&name))?;
            let Some(user) = user.filter(|user| user.created == base.created && user.status.is_enabled()) else {
                return Ok(false);
            };
            holder::save(transaction, root.account_id(), &UserRecord { status: Status::Disabled, ..user });
            Ok(true)
        };
        self.documents.change(change).await
    }

    /// Deactivates the imported access key `id`, which the source has deleted. Returns whether the key was active.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`], [`crate::Error::Damaged`].
    pub async fn revoke_imported_key(&self, id: String, base: Copied) -> Result<bool> {
        let change = move |transaction: &mut Transaction<'_>| {
            let found = find_key(transaction, &id)?.filter(|(_, key)| key.created == base.created && key.active);
            let Some((owner, key)) = found else { return Ok(false) };
            save_key(transaction, &owner, &KeyRecord { active: false, ..key }).map(|()| true)
        };
        self.documents.change(change).await
    }
}

fn find_copied(transaction: &Transaction<'_>, name: &str, identity: &ForeignIdentity) -> Result<Option<Copied>> {
    let root = Account::root();
    let (account, folded) = (root.account_id(), &fold(name));
    let found = match identity {
        ForeignIdentity::Policy(_) => transaction.find(account, folded)?.map(|it: PolicyRecord| (it.name, it.created)),
        ForeignIdentity::Group(..) => transaction.find(account, folded)?.map(|it: GroupRecord| (it.name, it.created)),
        ForeignIdentity::User { .. } => transaction.find(account, folded)?.map(|it: UserRecord| (it.name, it.created)),
        ForeignIdentity::Key { .. } => {
            let copied =
                |key: KeyRecord| Copied { sealed: Some(digest(&key.sealed)), ..Copied::new(identity, key.created) };
            return Ok(find_key(transaction, name)?.map(|(_, key)| copied(key)));
        }
    };
    Ok(found.filter(|(own, _)| own == name).map(|(_, created)| Copied::new(identity, created)))
}

fn change_policy(
    transaction: &mut Transaction<'_>,
    (name, next): (&str, &PolicyText),
    base: &Copied,
    now: u64,
) -> Result<()> {
    let root = Account::root();
    let Some(own) = transaction.find::<PolicyRecord>(root.account_id(), &fold(name))? else { return Ok(()) };
    let present = own.versions.get(&own.default).map(|version| &version.text);
    let Some(text) = base.merge(present, Some(next))?.filter(|text| present != Some(text)) else { return Ok(()) };
    policy::set_document(transaction, root.account_id(), name, own.id, VersionRecord { created: now, text })
}

fn change_holder(
    transaction: &mut Transaction<'_>,
    holder: &(HolderKind, String),
    base: &Copied,
    next: &Copied,
) -> Result<()> {
    let root = Account::root();
    let (account, name) = (root.account_id(), &holder.1);
    let status =
        (next.enabled != base.enabled).then_some(if next.enabled { Status::Enabled } else { Status::Disabled });
    let (attached, groups) = if holder.0 == HolderKind::User {
        let user: UserRecord = holder::require(transaction, account, name)?;
        status.iter().for_each(|&status| holder::save(transaction, account, &UserRecord { status, ..user.clone() }));
        (user.grants.attached, user.groups)
    } else {
        let group: GroupRecord = holder::require(transaction, account, name)?;
        status.iter().for_each(|&status| holder::save(transaction, account, &GroupRecord { status, ..group.clone() }));
        (group.grants.attached, BTreeSet::new())
    };
    let removed = &base.policies - &next.policies;
    for arn in attached.iter().filter(|arn| removed.contains(&policy::name_of(arn))) {
        grants::detach(transaction, account, holder, arn)?;
    }
    for added in next.policies.difference(&base.policies) {
        let arn = policy_arn(transaction, added)?;
        grants::attach(transaction, account, holder, &arn)?;
    }
    for left in base.groups.difference(&next.groups).filter(|group| groups.contains(&fold(group))) {
        group::remove(transaction, account, left, name)?;
    }
    next.groups.difference(&base.groups).try_for_each(|joined| group::add(transaction, account, joined, name))
}

/// Changes the access key `id`. `sealed` is its encrypted secret from the source. Returns the next [`Copied::sealed`].
fn change_key(
    transaction: &mut Transaction<'_>,
    seals: &Seals,
    (id, identity): (&str, &ForeignIdentity),
    base: &Copied,
    sealed: &str,
) -> Result<Option<String>> {
    let (ForeignIdentity::Key { user, secret_key, active, expires, policy, .. }, Some((owner, before))) =
        (identity, find_key(transaction, id)?)
    else {
        return Ok(base.sealed.clone());
    };
    let mut key = before.clone();
    if owner.user == user.as_deref().map(fold) {
        if *active != base.enabled {
            key.active = *active;
        }
        // Of two shortened lifetimes, the shorter one applies.
        let [own_end, base_end, next_end] = [key.expires, base.expires, *expires].map(|end| end.unwrap_or(u64::MAX));
        if own_end == base_end || next_end < own_end && own_end < base_end {
            key.expires = *expires;
        }
        key.policy = base.merge(key.policy.as_ref(), policy.as_ref())?;
        let has_secret = access_key::open(seals, &key).is_some_and(|secret| *secret == secret_key.expose());
        if !has_secret && base.sealed == Some(digest(&key.sealed)) {
            sealed.clone_into(&mut key.sealed);
        }
    } else {
        // The source has deleted the key, and has given its ID to another user.
        key.active = false;
    }
    if key != before {
        save_key(transaction, &owner, &key)?;
    }
    Ok(if key.sealed == before.sealed { base.sealed.clone() } else { Some(digest(&key.sealed)) })
}

/// Looks up an access key of the cluster's own account. The name of its user is folded.
fn find_key(transaction: &Transaction<'_>, id: &str) -> Result<Option<(KeyHolder, KeyRecord)>> {
    let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(id))?;
    let Some(KeyOwner { account, user }) = owner.filter(|owner| owner.account == Account::root().account_id()) else {
        return Ok(None);
    };
    let owner = KeyHolder { account, user };
    let key = Holder::load(transaction, &owner)?.keys().iter().find(|key| key.id == id).cloned();
    Ok(key.map(|key| (owner, key)))
}

fn save_key(transaction: &mut Transaction<'_>, owner: &KeyHolder, key: &KeyRecord) -> Result<()> {
    let mut holder = Holder::load(transaction, owner)?;
    holder.keys().iter_mut().filter(|own| own.id == key.id).for_each(|own| own.clone_from(key));
    access_key::check_policy_sizes(holder.keys().iter())?;
    holder.save(transaction, owner);
    Ok(())
}

fn digest_of(text: &PolicyText) -> String {
    digest(&canonical(text).1.to_string())
}

fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..16])
}
