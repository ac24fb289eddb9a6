//! Sends each recipient one mail about their part of a batch of alarms.

mod recipients;
mod smtp;

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use futures::future::BoxFuture;
use lettre::Address;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use roost_actors::sink::{Destination, Report, Sink, SinkError, Step, Verdict};
use roost_model::routing::{Endpoint, FailureKind, RoutedMessage};
use roost_model::{HubName, Timestamp};
use tokio::time::Instant;

use crate::dial::Dialer;
use crate::failure::{Deadline, transient};
use crate::invalid::InvalidSetting;
use crate::notice::Style;
use crate::transport::Transport;
use recipients::{Recipients, mailbox};
use smtp::{Connection, Relay};

/// A call sends no further mail to a tag's recipient after this many, or after this time. The next call goes on.
const MAILS_PER_CALL: usize = 100;
const TIME_PER_CALL: Duration = Duration::from_secs(10);
/// The maximum number of warnings about one batch.
const MAX_WARNINGS: usize = 10;

pub(crate) struct Settings {
    relay: Relay,
    from: Mailbox,
    recipients: Recipients,
    style: Style,
}

struct Mail {
    settings: Box<Settings>,
    to: Destination,
    dialer: Dialer,
    /// The [`digest`] of each recipient and message that needs no further mail, although its batch is not finished.
    settled: HashSet<u64>,
    warnings: Vec<String>,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        Ok(Self {
            relay: Relay::parse(endpoint)?,
            from: mailbox("from", endpoint.from.as_deref().unwrap_or_default())?,
            recipients: Recipients::parse(endpoint)?,
            style: Style::parse(endpoint)?,
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        self.relay.transport()
    }

    pub(crate) fn connect(self: Box<Self>, to: &Destination, dialer: &Dialer) -> Box<dyn Sink> {
        Box::new(Mail {
            settings: self,
            to: to.clone(),
            dialer: dialer.clone(),
            settled: HashSet::new(),
            warnings: Vec::new(),
        })
    }

    pub(crate) async fn probe(
        self: Box<Self>,
        hub: &HubName,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        self.relay.open(hub, dialer).await?.close().await;
        report.pass(Step::Login, "the server accepts the session");
        report.skip(
            Step::Right,
            "the server checks the sender and the recipients only when it gets a mail",
        );
        Ok(())
    }
}

impl Mail {
    /// Returns whether every recipient has got their mail, or was refused for good.
    ///
    /// A recipient who is refused for now fails the batch, but only after the others have got their mails.
    async fn send_mails(
        &mut self,
        messages: &[RoutedMessage],
        now: Timestamp,
    ) -> Result<bool, SinkError> {
        let (lists, bad_tags) = self.settings.recipients.assign(messages);
        let fixed = self.settings.recipients.fixed_count();
        let (started_at, mut connection) = (Instant::now(), None::<Connection>);
        let (mut mails, mut refused, mut postponed) = (0, Vec::new(), None);
        for (index, (recipient, all)) in lists.iter().enumerate() {
            let new = Vec::from_iter(
                all.iter()
                    .copied()
                    .filter(|it| !self.settled.contains(&digest(&recipient.email, it))),
            );
            if new.is_empty() {
                continue;
            }
            if index >= fixed && (mails >= MAILS_PER_CALL || started_at.elapsed() >= TIME_PER_CALL)
            {
                return postponed.filter(|_| mails == 0).map_or(Ok(false), Err);
            }
            let mail = self.compose(recipient, &new, now)?;
            let mut open = match connection.take() {
                Some(open) => open,
                None => {
                    Deadline::start()
                        .run(self.settings.relay.open(&self.to.hub, &self.dialer))
                        .await?
                }
            };
            match Deadline::start()
                .run(async { Ok(open.send(&mail).await) })
                .await?
            {
                Ok(()) => connection = Some(open),
                Err(refusal) if !refusal.is_permanent => {
                    postponed.get_or_insert(refusal.error);
                    continue;
                }
                Err(refusal) if index < fixed => {
                    // If all of `to` are refused, the settings or the server are at fault.
                    refused.push(refusal.error);
                    if refused.len() == fixed {
                        return Err(refused.swap_remove(0));
                    }
                    continue;
                }
                Err(refusal) => self.warn(&format!(
                    "{}, a recipient for the device {}",
                    refusal.error, new[0].sender.device
                )),
            }
            mails += 1;
            self.settled
                .extend(new.iter().map(|it| digest(&recipient.email, it)));
        }
        if let Some(open) = connection {
            open.close().await;
        }
        postponed.map_or(Ok(()), Err)?;
        for warning in refused.into_iter().map(|it| it.reason).chain(bad_tags) {
            self.warn(&warning);
        }
        for (recipient, all) in &lists {
            for message in all {
                self.settled.remove(&digest(&recipient.email, message));
            }
        }
        Ok(true)
    }

    fn compose(
        &self,
        recipient: &Mailbox,
        messages: &[&RoutedMessage],
        now: Timestamp,
    ) -> Result<Message, SinkError> {
        let Settings { from, style, .. } = &*self.settings;
        let notice = style.notice(&self.to.hub, messages.iter().copied(), now);
        let id = format!(
            "<{}.{:x}@{}>",
            now.as_millis(),
            digest(&recipient.email, messages[0]),
            self.to.hub
        );
        // This keeps automatic replies away (RFC 3834).
        let automatic = HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".to_owned(),
        );
        let mail = Message::builder()
            .from(from.clone())
            .to(recipient.clone())
            .message_id(Some(id));
        let mail = mail
            .subject(&notice.subject)
            .raw_header(automatic)
            .header(ContentType::TEXT_PLAIN);
        mail.body(notice.body()).map_err(|error| SinkError {
            kind: FailureKind::InternalError,
            ..transient(error)
        })
    }

    fn warn(&mut self, warning: &str) {
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(self.to.endpoint.redact(warning));
        }
    }
}

fn digest(recipient: &Address, message: &RoutedMessage) -> u64 {
    let mut hasher = DefaultHasher::new();
    (recipient, message.sequence, &message.event.body).hash(&mut hasher);
    hasher.finish()
}

impl Sink for Mail {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            let count = if self.send_mails(messages, now).await? {
                messages.len()
            } else {
                0
            };
            Ok(vec![Verdict::Accepted; count])
        })
    }

    fn survives_failures(&self) -> bool {
        true
    }

    fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }
}
