//! Applies the identities of a plan to a running store, in one transaction with their claims (decision 0086).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use iam::{AccessKey, Account};

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::holder::Holder;
use crate::plan_claim::{Claim, PlanEffect, PlanRun};
use crate::plan_entry::Entry;
use crate::policy::POLICIES_MAX;
use crate::provision::{Found, NewIdentity, PlannedIdentities, Prepared, find, make};
use crate::provision_grant::owner_prefix;
use crate::provision_state::ProvisionState;
use crate::record::{GroupRecord, PolicyRecord, UserRecord};
use crate::seal::Seals;
use crate::transaction::{Quotas, Transaction, check_limit};

const REVOKED: &str =
    "it was deleted or given another secret outside the plan: change its secret in the file, or remove it";

impl Directory {
    /// Makes the identities agree with a plan, and returns the effects by entry. Nothing is written in a dry run, or
    /// if an effect is [`PlanEffect::Refuse`].
    ///
    /// # Errors
    ///
    /// [`Error::Contended`], [`Error::Damaged`], [`Error::Meta`].
    pub async fn apply_plan(&self, planned: &PlannedIdentities, run: &PlanRun) -> Result<Vec<(String, PlanEffect)>> {
        let documents = &self.documents;
        let has_keys = planned.entries.iter().any(|entry| matches!(entry, NewIdentity::Key { .. }));
        let seals =
            if has_keys && !run.is_dry { Some(documents.seals().await?) } else { documents.load_seals().await? };
        // A store without a sealing key has no secret to compare with, so any key serves a run that stores no secret.
        let seals = seals.unwrap_or_else(|| Arc::new(Seals::generate(documents.env.entropy.as_ref())));
        let listed = Vec::from_iter(planned.entries.iter().map(|wanted| self.prepare_with(wanted, Some(&seals))));
        let quotas = if planned.dialect.is_amazon() { Quotas::Amazon } else { Quotas::Minio };
        let (run, root_key) = (run.clone(), documents.root_key.clone());
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.quotas = quotas;
            let root = Account::root();
            let pass = Pass {
                transaction: &mut *transaction,
                account: root.account_id(),
                root_key: &root_key,
                run: &run,
                added: BTreeMap::new(),
                effects: Vec::new(),
            };
            let effects = pass.apply(&listed)?;
            if run.is_dry || effects.iter().any(|(_, effect)| matches!(effect, PlanEffect::Refuse(_))) {
                transaction.discard();
            }
            Ok(effects)
        };
        documents.change(change).await
    }
}

/// Returns the digest of the secret in the value of an access key, without the prefix that identifies its user.
fn secret_of(value: &str) -> &str {
    value.rsplit('.').next().unwrap_or(value)
}

/// One attempt of the transaction.
struct Pass<'a, 'view> {
    transaction: &'a mut Transaction<'view>,
    account: &'a str,
    root_key: &'a AccessKey,
    run: &'a PlanRun,
    /// The numbers of new entities by quota. The transaction does not count its own writes.
    added: BTreeMap<&'static str, usize>,
    effects: Vec<(String, PlanEffect)>,
}

impl Pass<'_, '_> {
    fn apply(mut self, listed: &[Prepared]) -> Result<Vec<(String, PlanEffect)>> {
        let names = BTreeSet::from_iter(listed.iter().map(|prepared| prepared.wanted.entry()));
        let due = self.find_due(&names)?;
        // A key that the file lists for another user leaves its holder too.
        let leaving = BTreeSet::from_iter(due.iter().map(|(_, claim)| claim.entry.clone()).chain(names.clone()));
        let (grants, entities): (Vec<_>, Vec<_>) = due.into_iter().partition(|(it, _)| matches!(it, Entry::Grant(_)));
        // Revocations come first, because they free quota.
        for (entry, claim) in grants {
            if entry.lifts_denial(self.transaction, self.account, &names, &leaving)? {
                let reason = "it carries a Deny statement: remove it manually, or list its holder without it";
                self.effects.push((claim.entry, PlanEffect::Differ(reason.to_owned())));
            } else {
                self.delete(&entry, claim)?;
            }
        }
        for prepared in listed {
            let effect = match self.set(prepared) {
                Err(error @ (Error::Damaged { .. } | Error::Meta(_))) => return Err(error),
                Err(refused) => Some(PlanEffect::Refuse(refused.to_string())),
                Ok(()) => None,
            };
            self.effects.extend(effect.map(|effect| (prepared.wanted.entry(), effect)));
        }
        for (entry, claim) in entities {
            self.delete(&entry, claim)?;
        }
        Ok(self.effects)
    }

    /// Settles the unlisted entries that stay, and returns the others in the order of deletion.
    fn find_due(&mut self, listed: &BTreeSet<String>) -> Result<Vec<(Entry, Claim)>> {
        let (mut unlisted, mut due) = (Vec::new(), Vec::new());
        self.transaction.scan(Claim::PREFIX, None, |_, claim: Claim| {
            if claim.plans.contains(&self.run.name) && !listed.contains(&claim.entry) {
                unlisted.extend(Entry::parse(&claim.entry).map(|entry| (entry, claim)));
            }
            true
        })?;
        unlisted.sort_by_cached_key(|(entry, claim)| (entry.rank(), claim.entry.clone()));
        for (entry, claim) in unlisted {
            let startup: Option<ProvisionState> =
                self.transaction.read(&ProvisionState::document_name(&claim.entry))?;
            let mark = entry.mark(self.transaction, self.account)?;
            match claim.judge_unlisted(self.run, mark.as_deref(), &startup.unwrap_or_default()) {
                Some(PlanEffect::Delete) => due.push((entry, claim)),
                effect => {
                    self.effects.extend(effect.map(|effect| (claim.entry.clone(), effect)));
                    if self.run.prunes {
                        self.withdraw(claim);
                    }
                }
            }
        }
        Ok(due)
    }

    fn delete(&mut self, entry: &Entry, claim: Claim) -> Result<()> {
        if let Some(reason) = entry.obstacle(self.transaction, self.account, &BTreeSet::new())? {
            self.effects.push((claim.entry, PlanEffect::Differ(reason)));
            return Ok(());
        }
        entry.delete(self.transaction, self.account)?;
        self.effects.push((claim.entry.clone(), PlanEffect::Delete));
        self.withdraw(claim);
        Ok(())
    }

    fn withdraw(&mut self, mut claim: Claim) {
        claim.plans.remove(&self.run.name);
        let name = Claim::document_name(&claim.entry);
        if claim.plans.is_empty() { self.transaction.erase(name) } else { self.transaction.write(name, &claim) }
    }

    /// Gives a listed entry its value, and claims it.
    fn set(&mut self, prepared: &Prepared) -> Result<()> {
        let name = prepared.wanted.entry();
        let entry = Entry::parse(&name).expect("every identity has an entry");
        let stored: Claim = self.transaction.read(&Claim::document_name(&name))?.unwrap_or_default();
        let mut claim = Claim { entry: name.clone(), ..stored.clone() };
        claim.plans.insert(self.run.name.clone());
        let mark = entry.mark(self.transaction, self.account)?;
        claim.keep_mark(mark.as_deref());
        let found = find(self.transaction, self.account, prepared)?;
        if let NewIdentity::Key { user, access_key, .. } = &prepared.wanted {
            let moves = matches!(&found, Found::Value(value) if !value.starts_with(&owner_prefix(user)));
            let is_own = !claim.marks.is_empty() && claim.plans.len() == 1;
            if access_key == self.root_key || (moves && !is_own) {
                return Err(Error::Validation("another user has this access key".to_owned()));
            }
        }
        let is_key = matches!(prepared.wanted, NewIdentity::Key { .. });
        let is_revoked = is_key && self.is_revoked(&stored, prepared, &found)?;
        claim.secrets.extend(is_key.then(|| secret_of(&prepared.value).to_owned()));
        match found {
            Found::Value(value) if value == prepared.value => {}
            _ if is_revoked => self.effects.push((name.clone(), PlanEffect::Differ(REVOKED.to_owned()))),
            Found::Value(_) => {
                make(self.transaction, self.account, prepared)?;
                self.effects.push((name.clone(), PlanEffect::Update));
            }
            Found::Nothing | Found::NoHolder => {
                self.count(&entry)?;
                make(self.transaction, self.account, prepared)?;
                claim.marks = entry.mark(self.transaction, self.account)?.into_iter().collect();
                self.effects.push((name.clone(), PlanEffect::Create));
            }
        }
        if claim != stored {
            self.transaction.write(Claim::document_name(&name), &claim);
        }
        if entry.is_disabled(self.transaction, self.account, prepared.now)? {
            let reason = "it is disabled or has expired: enable it manually, or remove it from the file";
            self.effects.push((name, PlanEffect::Differ(reason.to_owned())));
        }
        Ok(())
    }

    /// Returns whether a plan has listed the secret of this key before, and the key has since been deleted or given
    /// another secret outside the plans. That secret may have leaked.
    fn is_revoked(&self, claim: &Claim, prepared: &Prepared, found: &Found) -> Result<bool> {
        let startup: Option<ProvisionState> =
            self.transaction.read(&ProvisionState::document_name(&prepared.wanted.entry()))?;
        let started = startup.unwrap_or_default().values;
        let was_listed = |value: &str| {
            claim.secrets.contains(secret_of(value)) || started.iter().any(|own| secret_of(own) == secret_of(value))
        };
        // A claim of release 0.8, or from under another seal, has no secrets. It may have listed any.
        let is_former = was_listed(&prepared.value) || !claim.plans.is_empty() && claim.secrets.is_empty();
        Ok(match found {
            Found::Value(value) => is_former && !was_listed(value) && secret_of(value) != secret_of(&prepared.value),
            Found::Nothing | Found::NoHolder => is_former,
        })
    }

    /// Counts a new entity against its quota.
    fn count(&mut self, entry: &Entry) -> Result<()> {
        let (transaction, account) = (&*self.transaction, self.account);
        let (stored, (limit, quota)) = match entry {
            Entry::User(_) => (transaction.count::<UserRecord>(account)?, UserRecord::QUOTA),
            Entry::Group(_) => (transaction.count::<GroupRecord>(account)?, GroupRecord::QUOTA),
            Entry::Policy(_) => (transaction.count::<PolicyRecord>(account)?, (POLICIES_MAX, "PoliciesPerAccount")),
            Entry::Grant(_) => return Ok(()),
        };
        let added = self.added.entry(quota).or_default();
        check_limit(stored + *added, transaction.quotas.scale(limit), quota)?;
        *added += 1;
        Ok(())
    }
}
