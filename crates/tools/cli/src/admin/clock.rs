//! `stonecrop admin clock`: ends the lag of the confirmed time.

use admin_wire::cluster::{ClockConfirmation, Overview};
use admin_wire::request;
use env::Env;
use time::OffsetDateTime;

use super::session::Session;
use super::text::read;
use crate::arguments::AdminArguments;
use crate::dispatch::shell::consent;
use crate::terminal::quantity::span;

/// Returns the time of this machine.
pub(super) fn now() -> ClockConfirmation {
    ClockConfirmation { time: Env::real().clock.now().0 }
}

pub(super) fn shown(ClockConfirmation { time }: ClockConfirmation) -> anyhow::Result<String> {
    let time = OffsetDateTime::from_unix_timestamp(i64::try_from(time / 1000)?)?;
    Ok(format!("{} {:02}:{:02} UTC", time.date(), time.hour(), time.minute()))
}

/// Asks whether the date is right. The question names the lag if the caller may read it.
pub(super) async fn ask(session: &Session, arguments: &AdminArguments) -> anyhow::Result<()> {
    let overview = session.request(request::overview()).await.ok();
    let lag = overview.and_then(|overview| read::<Overview>(&overview).ok()?.unproven_seconds);
    let period = lag.map_or_else(|| "by now".to_owned(), |lag| format!("in the last {}", span(lag)));
    let effect = format!("Locks that became due {period} will end, and such objects will expire permanently.");
    Ok(consent(arguments.yes).confirm(&format!("{}: {effect} Is it now {}?", session.url, shown(now())?))?)
}
