//! The webhook sink. Each event is one POST request, and any 2xx status acknowledges it.

use futures_util::future::try_join_all;
use http::Method;
use http_body_util::{BodyExt, Limited};
use url::Position;

use super::http_session::{HttpSession, check_status};
use super::{Attempt, Kind, Pending, Sink, lanes};
use crate::dial::Dialer;
use crate::message::Message;
use crate::target::Target;

const CONNECTION_COUNT: usize = 8;
/// The maximum number of response bytes that are drained in order to reuse the connection.
const RESPONSE_SIZE_MAX: usize = 64 << 10;

pub(super) const KIND: Kind = Kind {
    name: "webhook",
    schemes: [("http", 80), ("https", 443)],
    form: "https://TOKEN@HOST/PATH",
    parameters: None,
    is_complete: |target| target.url[Position::BeforePath..].parse::<http::Uri>().is_ok(),
    connect: |dialer, target| Box::pin(connect(dialer, target)),
};

struct Webhook {
    path: String,
    sessions: Vec<HttpSession>,
}

async fn connect(dialer: &Dialer, target: &Target) -> Attempt<Box<dyn Sink>> {
    let sessions = (0..CONNECTION_COUNT).map(|_| HttpSession::new(dialer, target, "Bearer")).collect::<Attempt<_>>()?;
    Ok(Box::new(Webhook { path: target.url[Position::BeforePath..].to_owned(), sessions }))
}

impl Sink for Webhook {
    fn send<'a>(&'a mut self, messages: &'a [Message]) -> Pending<'a, ()> {
        let lanes = self.sessions.iter_mut().zip(lanes(messages, CONNECTION_COUNT));
        let posts = try_join_all(lanes.map(|(session, lane)| post(session, &self.path, lane)));
        Box::pin(async { posts.await.map(drop) })
    }
}

async fn post(session: &mut HttpSession, path: &str, messages: Vec<&Message>) -> Attempt<()> {
    for message in messages {
        let response = session.request(Method::POST, path, message.body.clone()).await?;
        check_status(response.status())?;
        drop(Limited::new(response.into_body(), RESPONSE_SIZE_MAX).collect().await);
    }
    Ok(())
}
