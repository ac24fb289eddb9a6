//! The account of acknowledged messages that will never reach a recipient that wanted them.

use metrics::counter;
use roost_model::Identity;
use roost_model::feed::{Category, Operation, Severity};

use super::Context;

/// Who will never receive the messages of a [`Loss`].
#[derive(Debug, Clone, Copy)]
pub enum Recipient<'a> {
    Endpoint(&'a str),
    /// The kept MQTT session of this identity.
    Session(&'a Identity),
    /// The shared subscription with this filter.
    SharedSubscription(&'a str),
    /// The summaries of this measurement.
    Measurement(&'a str),
}

/// Messages that were lost together.
#[derive(Debug, Clone, Copy)]
pub struct Loss<'a> {
    pub recipient: Recipient<'a>,
    /// One word for the metric's label, such as `retention`.
    pub cause: &'static str,
    /// The number of messages. Events that can no longer be read all count, whether the recipient wanted them or not.
    pub count: u64,
    /// Says what happened, for the operations feed.
    pub reason: &'a str,
}

impl Context {
    /// Counts a loss, and adds it to the operations feed. Does nothing if its count is zero.
    pub(crate) fn record_loss(&self, loss: Loss<'_>) {
        if loss.count == 0 {
            return;
        }
        let operation = Operation::new(Category::Routes, "messagesLost");
        let (kind, operation) = match loss.recipient {
            Recipient::Endpoint(name) => ("endpoint", operation.with("endpoint", name)),
            Recipient::Session(identity) => ("session", operation.of(identity)),
            Recipient::SharedSubscription(filter) => ("shared", operation.with("filter", filter)),
            Recipient::Measurement(name) => ("measurement", operation.with("measurement", name)),
        };
        counter!("roost_messages_lost_total", "hub" => self.hub.label(), "recipient" => kind, "cause" => loss.cause)
            .increment(loss.count);
        let operation = operation
            .with("cause", loss.cause)
            .with("count", loss.count);
        self.record(operation.because(Severity::Error, loss.reason));
    }
}
