//! Runs a module with `prober: websocket`. Unlike in a Probe, each `expect` reads one message.

use futures_util::SinkExt;
use futures_util::future::BoxFuture;
use probity_proto::v1::{Reason, WebSocketCheck};
use probity_resources::blackbox::{Expect, Websocket};
use tokio_tungstenite::tungstenite::Message;

use crate::blackbox::findings::{Notes, Rule};
use crate::blackbox::pattern::Groups;
use crate::kinds::websocket::{failure, next_data, open};
use crate::run::{Attempt, Failure, Procedure};

pub(in crate::blackbox) struct WebsocketProcedure<'p> {
    pub(in crate::blackbox) module: &'p Websocket,
    pub(in crate::blackbox) check: &'p WebSocketCheck,
    pub(in crate::blackbox) notes: &'p Notes,
}

impl Procedure for WebsocketProcedure<'_> {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut socket = open(attempt, self.check).await?.socket;
            self.notes.get().is_connected = true;
            // blackbox_exporter blames its patterns for any failure of the dialogue.
            self.notes.get().failed_rule = Some(Rule::Regex);
            for step in &self.module.query_response {
                let send = match &step.expect {
                    None => Some(step.send.clone()),
                    Some(Expect::Line(pattern)) => {
                        let regex = attempt.context.patterns.regex(pattern)?;
                        let message = next_data(&mut socket).await?;
                        Groups::find(&regex, &message).map(|groups| groups.expand(&step.send))
                    }
                    Some(Expect::Bytes(wanted)) => {
                        (next_data(&mut socket).await? == wanted).then(|| step.send.clone())
                    }
                };
                let Some(send) = send else {
                    let message = "a message of the server does not match its expect";
                    return Err(Failure::new(Reason::ExpectMismatch, message));
                };
                if !send.is_empty() {
                    let message = String::from_utf8(send)
                        .map_or_else(|other| Message::binary(other.into_bytes()), Message::text);
                    socket.send(message).await.map_err(|e| failure(&e))?;
                }
            }
            self.notes.get().failed_rule = None;
            // The result of closing does not matter.
            let _ = socket.close(None).await;
            Ok(())
        })
    }
}
