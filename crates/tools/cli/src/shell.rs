//! [`Shell`]: the shared state of the commands for buckets and files. Each command is one of its methods.

use std::sync::Arc;

use env::Env;

use crate::Error;
use crate::services::{ClientConfig, Services};
use crate::terminal::Consent;
use crate::terminal::output::Output;
use crate::transfer::TransferOptions;

/// The state that the commands for buckets and files share. Each command is a method, and clones share the state.
#[derive(Clone)]
pub(crate) struct Shell {
    pub(crate) env: Env,
    pub(crate) services: Arc<Services>,
    pub(crate) output: Arc<Output>,
    pub(crate) transfer: Arc<TransferOptions>,
    /// Whether each copy and deletion is printed, in addition to the totals.
    pub(crate) is_verbose: bool,
    /// Whether deletions need a confirmation.
    pub(crate) consent: Consent,
}

impl Shell {
    /// Creates a shell that resolves services from the client configuration in `client_config`.
    pub(crate) fn new(env: &Env, client_config: ClientConfig, output: Output) -> Self {
        let services = Arc::new(Services::new(env, client_config));
        Self {
            env: env.clone(),
            services,
            output: Arc::new(output),
            transfer: Arc::default(),
            is_verbose: false,
            consent: Consent::Given,
        }
    }

    /// Returns a clone that prints each copy and deletion if `is_verbose` is set.
    #[must_use]
    pub(crate) fn telling(&self, is_verbose: bool) -> Self {
        Self { is_verbose, ..self.clone() }
    }

    /// Returns a clone that asks on a terminal before it deletes data, unless `yes` is set or the program runs as `mc`.
    #[must_use]
    pub(crate) fn asking(&self, yes: bool) -> Self {
        Self { consent: Consent::on_terminal(yes || self.services.is_mc()), ..self.clone() }
    }

    /// Returns a clone whose transfers follow `options`.
    #[must_use]
    pub(crate) fn transferring(&self, options: TransferOptions) -> Self {
        Self { transfer: Arc::new(options), ..self.clone() }
    }

    /// Prints an error and counts it as a failure.
    pub(crate) fn fail(&self, error: &Error) {
        self.output.fail(error);
    }

    /// Returns the number of failures that were reported without ending the command.
    pub(crate) fn failures(&self) -> u64 {
        self.output.failures()
    }
}
