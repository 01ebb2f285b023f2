//! [`Documents`]: transactional access to the identity documents, and the keys that encrypt the secrets in them.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Env, Jitter};
use iam::{AccessKey, Credential, SecretKey};
use meta::command::{DocumentState, SetDocument};
use meta::{Command, Consensus, InMemory, Refusal, View};
use parking_lot::{Mutex, RwLock};

use crate::error::{Error, Result};
use crate::known::Known;
use crate::name_grants;
use crate::record::{SEAL, decode, encode};
use crate::seal::{SealRecord, Seals};
use crate::transaction::{Counts, Transaction};

/// An identity change whose result type is erased, so that the retry loop is compiled once and not for each change.
type ErasedChange = Arc<dyn Fn(&mut Transaction<'_>) -> Result<Box<dyn Any + Send>> + Send + Sync>;

/// Maximum number of attempts to create or rewrap the sealing key. Creation needs one write, by any node.
const SEAL_ATTEMPTS_MAX: usize = 16;

/// Timeout for an identity change that waits for, or conflicts with, other changes on this node and on other nodes.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The backoff before an identity change is retried after a conflict.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(5), max: Duration::from_millis(500) };

/// The state shared by the identity directory and all operations that change identities.
pub(crate) struct Documents {
    pub(crate) env: Env,
    pub(crate) consensus: Arc<dyn Consensus>,
    /// The root user of the cluster's own account. Its secret wraps the sealing key, which encrypts all other secrets.
    root: RwLock<Arc<Known>>,
    /// The access key of the cluster's root user. A rotation of the root secret does not change it.
    pub(crate) root_key: AccessKey,
    /// The newest seal that this node has opened, with its keys.
    seals: Mutex<Option<(SealRecord, Arc<Seals>)>>,
    /// Serializes this node's identity changes. Of several concurrent changes, all but one would fail with a conflict.
    turn: tokio::sync::Mutex<Counts>,
}

impl Documents {
    /// Creates a handle to the identity documents without checking that `root` unwraps the sealing key.
    pub(crate) fn new(env: Env, consensus: Arc<dyn Consensus>, root: Credential) -> Self {
        let (root_key, root) = (root.access_key.clone(), RwLock::new(Arc::new(Known::root(root))));
        Self { env, consensus, root, root_key, seals: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }

    /// Opens the identity documents with the root credential. If the sealing key is still wrapped under the `previous`
    /// root secret, it is rewrapped under the current one.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`] if neither secret unwraps the sealing key; [`Error::Meta`].
    pub(crate) async fn open(
        env: Env,
        consensus: Arc<dyn Consensus>,
        root: Credential,
        previous: Option<&SecretKey>,
    ) -> Result<Self> {
        let documents = Self::new(env, consensus, root);
        match documents.load_seals().await {
            Err(Error::OtherRootSecret) => {
                documents
                    .rewrap(previous.ok_or(Error::OtherRootSecret)?, &documents.root().credential.secret_key)
                    .await?;
                documents.load_seals().await?;
            }
            loaded => drop(loaded?),
        }
        // A node must also start while the metadata accepts no writes.
        if let Err(error) = documents.change(name_grants::record_unheld).await {
            tracing::warn!(%error, "cannot record the deleted users and roles that policies still name");
        }
        Ok(documents)
    }

    pub(crate) fn root(&self) -> Arc<Known> {
        self.root.read().clone()
    }

    /// Makes `secret` the root secret of this node, if it unwraps the sealing key. Returns whether the node had a
    /// different secret.
    pub(crate) async fn adopt_root_secret(&self, secret: &SecretKey) -> Result<bool> {
        let (record, _) = self.seal_record().await?;
        let seals = Arc::new(Seals::unwrap(&record, secret)?);
        *self.seals.lock() = Some((record, seals));
        let mut root = self.root.write();
        let is_new = root.credential.secret_key != *secret;
        *root = Arc::new(Known::root(Credential { secret_key: secret.clone(), ..root.credential.clone() }));
        Ok(is_new)
    }

    /// Loads the sealing keys, which encrypt the secrets of identities. Returns `None` if they have not been created
    /// yet.
    pub(crate) async fn load_seals(&self) -> Result<Option<Arc<Seals>>> {
        let reading = self.consensus.read().await?;
        self.seals_of(reading.view).await
    }

    /// Returns the sealing keys of `view`, or `None` if they have not been created yet.
    pub(crate) async fn seals_of(&self, view: Arc<dyn View>) -> Result<Option<Arc<Seals>>> {
        let record = self.read_in(view, |transaction| transaction.read(SEAL)).await?;
        record.map(|record| self.open_seal(record)).transpose()
    }

    /// Returns the keys in `record`. While this node lacks its root secret, it uses the keys that it has opened before.
    pub(crate) fn open_seal(&self, record: SealRecord) -> Result<Arc<Seals>> {
        let (root, mut known) = (self.root(), self.seals.lock());
        if let Some((_, seals)) = known.as_ref().filter(|(own, _)| *own == record) {
            return Ok(seals.clone());
        }
        let seals = match Seals::unwrap(&record, &root.credential.secret_key) {
            Ok(seals) => Arc::new(seals),
            Err(error) => return known.as_ref().map(|(_, seals)| seals.clone()).ok_or(error),
        };
        // The record may come from a stale view.
        if known.as_ref().is_none_or(|(_, own)| seals.includes(own)) {
            *known = Some((record, seals.clone()));
        }
        Ok(seals)
    }

    /// Runs a short `query` on `view`. Leaves the reactor only if it needs a disk.
    pub(crate) async fn read_in<T: Send + 'static>(
        &self,
        view: Arc<dyn View>,
        query: fn(&Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        if let Ok(found) = query(&Transaction::new(&InMemory(view.as_ref()))) {
            return Ok(found);
        }
        self.env.blocking(move || query(&Transaction::new(view.as_ref()))).await
    }

    /// Returns the sealing keys, which encrypt the secrets of identities. Creates them if necessary.
    pub(crate) async fn seals(&self) -> Result<Arc<Seals>> {
        for _ in 0..SEAL_ATTEMPTS_MAX {
            if let Some(seals) = self.load_seals().await? {
                return Ok(seals);
            }
            let record = Seals::generate(self.env.entropy.as_ref())
                .wrap(&self.root().credential.secret_key, self.env.entropy.as_ref());
            self.set_seal(DocumentState::Absent, &record).await?;
        }
        Err(Error::Contended)
    }

    /// Wraps the sealing key under the root secret `new` in place of `previous`, unless that was already done.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`] if neither secret opens the seal, for example after a concurrent rotation.
    pub(crate) async fn rewrap(&self, previous: &SecretKey, new: &SecretKey) -> Result<()> {
        for _ in 0..SEAL_ATTEMPTS_MAX {
            let (record, state) = self.seal_record().await?;
            if Seals::unwrap(&record, new).is_ok() {
                return Ok(());
            }
            let record = record.rewrapped(previous, new, self.env.entropy.as_ref())?;
            self.set_seal(state, &record).await?;
            tracing::info!("user secrets are now encrypted under the new root secret");
        }
        Err(Error::Contended)
    }

    async fn seal_record(&self) -> Result<(SealRecord, DocumentState)> {
        let view = self.consensus.read().await?.view;
        let found = self.env.blocking(move || meta::query::document(view.as_ref(), SEAL)).await?;
        let found = found.ok_or_else(|| Error::Damaged { name: SEAL.to_owned() })?;
        Ok((decode(SEAL, &found.value)?, DocumentState::Version(found.version)))
    }

    async fn set_seal(&self, expected: DocumentState, record: &SealRecord) -> Result<()> {
        let set = SetDocument { name: SEAL.to_owned(), expected, value: Some(encode(record)) };
        // A rejection is ignored: another node has stored the wrapped sealing key first, and the caller then reads that
        // key.
        drop(self.consensus.propose(Command::SetDocument(set)).await?);
        Ok(())
    }

    /// Runs the read-only `query` on the latest identities.
    pub(crate) async fn view<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Transaction<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let reading = self.consensus.read().await?;
        self.env.blocking(move || query(&Transaction::new(reading.view.as_ref()))).await
    }

    /// Applies `change` to the latest identities, with optimistic concurrency control: `change` runs again after a
    /// conflict. On return the change is durable and visible to every later lookup.
    ///
    /// # Errors
    ///
    /// Any error of `change`; [`Error::Contended`] on timeout; [`Error::Meta`].
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        change: impl Fn(&mut Transaction<'_>) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        let result = self.change_erased(Arc::new(move |transaction| Ok(Box::new(change(transaction)?)))).await?;
        Ok(*result.downcast().expect("`change` returns a `T`"))
    }

    async fn change_erased(&self, change: ErasedChange) -> Result<Box<dyn Any + Send>> {
        let deadline = self.env.clock.monotonic() + CHANGE_TIMEOUT;
        let mut counts =
            env::timeout(&*self.env.clock, CHANGE_TIMEOUT, self.turn.lock()).await.ok_or(Error::Contended)?;
        let mut conflicts = 0;
        loop {
            if let Some(result) = self.try_change(change.clone(), &mut counts).await? {
                return Ok(result);
            }
            // Another node committed first. The backoff has jitter, so that the two nodes do not conflict again.
            if deadline <= self.env.clock.monotonic() {
                return Err(Error::Contended);
            }
            self.env.clock.sleep(BACKOFF.jittered_delay(conflicts, Jitter::Full, &*self.env.entropy)).await;
            conflicts += 1;
        }
    }

    /// Tries once to commit `change`. Returns `None` if any identity was changed concurrently.
    async fn try_change(&self, change: ErasedChange, counts: &mut Counts) -> Result<Option<Box<dyn Any + Send>>> {
        let reading = self.consensus.read().await?;
        let before = std::mem::take(counts);
        let work = move || {
            let mut transaction = Transaction::counting(reading.view.as_ref(), before)?;
            let result = change(&mut transaction)?;
            name_grants::record_changes(&mut transaction)?;
            Ok::<_, Error>((result, transaction.counts_after_commit()?, transaction.into_command()?))
        };
        let (result, after, command) = self.env.blocking(work).await?;
        let outcome = match command {
            Some(command) => self.consensus.propose(Command::SetDocuments(command)).await?.map(drop),
            None => Ok(()),
        };
        match outcome {
            Ok(()) => {
                *counts = after;
                Ok(Some(result))
            }
            Err(Refusal::VersionChanged { .. }) => Ok(None),
            Err(refusal) => {
                tracing::error!(?refusal, "an identity change was rejected");
                Err(Error::Meta(meta::Error::Inconsistent("an identity document cannot be written")))
            }
        }
    }

    pub(crate) fn now(&self) -> u64 {
        self.env.clock.now().0
    }

    /// Generates an ID of 20 characters, as in AWS: `prefix` followed by random letters and digits.
    pub(crate) fn random_id(&self, prefix: &str) -> String {
        const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
        let mut random = [0; 20];
        self.env.entropy.fill(&mut random);
        let rest = random.iter().skip(prefix.len());
        prefix.chars().chain(rest.map(|byte| char::from(ALPHABET[usize::from(byte % 32)]))).collect()
    }
}
