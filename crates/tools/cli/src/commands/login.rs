//! `stonecrop login`: obtains temporary credentials through a login to the console.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use admin_wire::console::{Grant, TerminalLogin};
use anyhow::{Context, bail};
use bytes::Bytes;
use env::Env;
use http::{Request, StatusCode};
use https::{Client, Limits, Reach, Roots};
use s3_client::{Keys, shell_word};

use crate::arguments::{LoginArguments, ServiceArguments, read_text};
use crate::dispatch::shell::open;
use crate::exit::UsageError;
use crate::hooks::ServerHooks;
use crate::terminal;

/// Timeout for the login. The console is polled every `PERIOD` until then.
const WAIT_MAX: Duration = Duration::from_secs(600);
const PERIOD: Duration = Duration::from_secs(1);
const LIMITS: Limits = Limits { time: Duration::from_secs(30), size: 64 << 10 };

/// Runs `stonecrop login`.
///
/// # Errors
///
/// Fails if the console is unreachable, the login times out, or the credentials cannot be stored.
pub fn run(hooks: &ServerHooks, arguments: &LoginArguments) -> anyhow::Result<ExitCode> {
    let shell = open(hooks, &ServiceArguments::default());
    if !arguments.export {
        shell.check_login_alias(&arguments.alias)?;
    }
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    let grant = runtime.block_on(wait_for_grant(arguments))?;
    if arguments.export {
        terminal::print(&exports(&grant));
    } else {
        let Grant { endpoint, region, access_key, secret_key, session_token } = grant;
        shell.keep_login(
            &arguments.alias,
            endpoint,
            region,
            Keys { access_key, secret_key, session_token: Some(session_token) },
        )?;
        eprintln!("Logged in for up to an hour. Try: stonecrop ls {}", shell_word(&arguments.alias));
    }
    Ok(ExitCode::SUCCESS)
}

async fn wait_for_grant(arguments: &LoginArguments) -> anyhow::Result<Grant> {
    let (env, url) = (Env::real(), arguments.url.trim_end_matches('/').trim_end_matches("/console"));
    if !https::is_confidential(url) {
        bail!(UsageError("login requires an https:// address, or an http:// address of this machine"));
    }
    let roots = match arguments.ca_bundle.as_deref().filter(|path| !path.is_empty()) {
        Some(path) => Roots::of_system().with(read_text(env.files.as_ref(), Path::new(path))?.as_bytes())?,
        None => Roots::of_system(),
    };
    let client = Client::new(&env, Reach::Everywhere, &roots).through(crate::services::process_proxies());
    let login = TerminalLogin { secret: format!("{:032x}{:032x}", env.random_u128(), env.random_u128()) };
    // Check that the address serves a console before directing the user to it.
    poll_grant(&client, url, &login).await?;
    eprintln!("Open this address in a browser:\n\n  {url}{}\n\nand enter the code {}", login.path(), login.code());
    let deadline = env.clock.monotonic() + WAIT_MAX;
    while env.clock.monotonic() < deadline {
        env.clock.sleep(PERIOD).await;
        if let Some(grant) = poll_grant(&client, url, &login).await? {
            return Ok(grant);
        }
    }
    bail!("the login timed out: the code was not entered within ten minutes")
}

async fn poll_grant(client: &Client, url: &str, login: &TerminalLogin) -> anyhow::Result<Option<Grant>> {
    let request = Request::post(format!("{url}{}", TerminalLogin::GRANT_PATH));
    let request = request.body(Bytes::from(format!("secret={}", login.secret)))?;
    let response = client.fetch(request, LIMITS).await.with_context(|| format!("cannot reach {url}"))?;
    match response.status() {
        StatusCode::NO_CONTENT => Ok(None),
        StatusCode::OK => serde_json::from_slice(response.body()).map(Some).context("cannot parse the response"),
        status => bail!("{url} returned {status}: specify the address of the console, which usually uses port 9001"),
    }
}

/// Formats `export` commands. The values come from the server, and are quoted because a shell evaluates them.
fn exports(grant: &Grant) -> String {
    let variables = [
        ("ENDPOINT_URL", &grant.endpoint),
        ("DEFAULT_REGION", &grant.region),
        ("ACCESS_KEY_ID", &grant.access_key),
        ("SECRET_ACCESS_KEY", &grant.secret_key),
        ("SESSION_TOKEN", &grant.session_token),
    ];
    variables.map(|(name, value)| format!("export AWS_{name}={}\n", shell_word(value))).concat()
}
