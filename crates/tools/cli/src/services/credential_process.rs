//! `credential_process`: a program that prints credentials as JSON.

use std::io::{self, IsTerminal, Read};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use env::Env;
use s3_client::{Issued, Keys};
use serde_json::Value;

/// The timeout of the program. It may wait for the user to log in.
const RUN_TIME_MAX: Duration = Duration::from_secs(300);

/// The interval at which a program that has closed its output is checked for its exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum size of the program's output, in bytes.
const OUTPUT_SIZE_MAX: u64 = 1 << 20;

/// A program with its arguments. No shell interprets them.
#[derive(Clone)]
pub(super) struct CredentialProcess {
    program: String,
    arguments: Vec<String>,
}

impl CredentialProcess {
    /// Splits a command into words by the quoting rules of the POSIX shell.
    pub(super) fn parse(command: &str) -> Option<Self> {
        let mut words = shlex::split(command)?.into_iter();
        Some(Self { program: words.next()?, arguments: words.collect() })
    }

    /// Runs the program. An error quotes neither its arguments nor its output, which may contain secrets.
    pub(super) async fn run(self, env: Env) -> Issued {
        let output = self.output(&env).await.map_err(|error| error.to_string());
        let issued = output.and_then(|output| parse_output(&output));
        issued.map_err(|reason| format!("credential_process {:?}: {reason}", self.program))
    }

    async fn output(&self, env: &Env) -> io::Result<Vec<u8>> {
        // The program may prompt on a terminal, but must not consume data that is piped into an upload.
        let input = if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() };
        let mut child =
            Command::new(&self.program).args(&self.arguments).stdin(input).stdout(Stdio::piped()).spawn()?;
        let output = env::timeout(&*env.clock, RUN_TIME_MAX, wait_for_output(env, &mut child))
            .await
            .unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
        // Both calls do nothing if the program has exited.
        env.blocking(move || child.kill().and_then(|()| child.wait())).await?;
        output
    }
}

async fn wait_for_output(env: &Env, child: &mut Child) -> io::Result<Vec<u8>> {
    let (pipe, mut output) = (child.stdout.take().expect("standard output is piped"), Vec::new());
    let output = env.blocking(move || pipe.take(OUTPUT_SIZE_MAX + 1).read_to_end(&mut output).map(|_| output)).await?;
    if OUTPUT_SIZE_MAX < output.len() as u64 {
        return Err(io::Error::other("the output exceeds 1 MiB"));
    }
    loop {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(output),
            Some(status) => return Err(io::Error::other(format!("the program failed ({status})"))),
            None => env.clock.sleep(EXIT_POLL_INTERVAL).await,
        }
    }
}

fn parse_output(output: &[u8]) -> Issued {
    let document = s3_wire::read_text(output).and_then(|text| serde_json::from_str::<Value>(&text).ok());
    let document = document.ok_or("the output is not JSON")?;
    if document["Version"] != 1 {
        return Err("the output must have \"Version\": 1".to_owned());
    }
    let field = |name: &str| match &document[name] {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text.clone())),
        _ => Err(format!("{name} must be a string")),
    };
    let keys = Keys::pair(field("AccessKeyId")?, field("SecretAccessKey")?, field("SessionToken")?);
    let keys = keys.ok().flatten().ok_or("the output must have AccessKeyId and SecretAccessKey")?;
    let time = |text: String| {
        s3_wire::timestamp::parse_rfc_3339(&text).ok_or("Expiration must be a time such as 2030-01-31T12:00:00Z")
    };
    Ok((keys, field("Expiration")?.map(time).transpose()?))
}
