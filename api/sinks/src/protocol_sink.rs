//! The interface of each protocol's sink. It keeps the causes of failures, for which the released [`Sink`] has no room.

use futures::future::BoxFuture;
use roost_actors::sink::{self, AcceptingSince, MuteSource, Sink};
use roost_model::Timestamp;
use roost_model::routing::{Failure, RoutedMessage};

use crate::cause::Cause;
use crate::failure::SinkError;

/// A sink whose failures have causes. Each method has the contract of the same method of [`Sink`].
pub(crate) trait ProtocolSink: Send {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>>;

    fn use_short_ids(&mut self) {}

    fn survives_failures(&self) -> bool {
        false
    }

    fn take_warnings(&mut self) -> Vec<String> {
        Vec::new()
    }

    fn instances(&self) -> Vec<AcceptingSince> {
        Vec::new()
    }

    fn allow_resolving(&mut self, _instances: &[AcceptingSince]) {}

    fn follow_mutes(&mut self, _mutes: &MuteSource) {}

    fn file_bytes(&self) -> u64 {
        0
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(async { Ok(()) })
    }

    fn other_name(&self) -> Option<&str> {
        None
    }
}

/// A [`sink::Verdict`] with the cause of a refusal or failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    Accepted,
    Refused(String, Option<Cause>),
    Unfit(String),
    Failed(SinkError),
    Unsent,
}

/// Adapts a [`ProtocolSink`] for a route worker.
pub(crate) struct SinkAdapter(pub(crate) Box<dyn ProtocolSink>);

impl From<Verdict> for sink::Verdict {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Accepted => Self::Accepted,
            Verdict::Refused(reason, _) => Self::Refused(reason),
            Verdict::Unfit(reason) => Self::Unfit(reason),
            Verdict::Failed(error) => Self::Failed(error.into()),
            Verdict::Unsent => Self::Unsent,
        }
    }
}

impl Sink for SinkAdapter {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<sink::Verdict>, Failure>> {
        let sent = self.0.send(messages, now);
        Box::pin(async move { Ok(sent.await?.into_iter().map(sink::Verdict::from).collect()) })
    }

    fn use_short_ids(&mut self) {
        self.0.use_short_ids();
    }

    fn survives_failures(&self) -> bool {
        self.0.survives_failures()
    }

    fn take_warnings(&mut self) -> Vec<String> {
        self.0.take_warnings()
    }

    fn instances(&self) -> Vec<AcceptingSince> {
        self.0.instances()
    }

    fn allow_resolving(&mut self, instances: &[AcceptingSince]) {
        self.0.allow_resolving(instances);
    }

    fn follow_mutes(&mut self, mutes: &MuteSource) {
        self.0.follow_mutes(mutes);
    }

    fn file_bytes(&self) -> u64 {
        self.0.file_bytes()
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<(), Failure>> {
        let finished = self.0.finish();
        Box::pin(async move { finished.await.map_err(Failure::from) })
    }

    fn other_name(&self) -> Option<&str> {
        self.0.other_name()
    }
}
