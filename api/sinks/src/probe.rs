//! Tests an endpoint: first its servers, then as much as its protocol reveals, or else the delivery of one message.
//!
//! The test connects as a route worker does, with the same clients and the same [`Dialer`].

mod diagnosis;
mod message;

use std::time::Duration;

use futures::future::BoxFuture;
use roost_actors::sink::{Confinement, Destination, Report, SinkError, Step, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{EndpointType, Failure, FailureKind};
use tokio::time::timeout;

use crate::dial::Dialer;
use crate::transport::{Reached, Transport};
use crate::{Settings, Sinks};
use diagnosis::Diagnosis;

/// The timeout for the checks, and again for the test message. Both together stay below the command line's timeout.
const PHASE_TIMEOUT: Duration = Duration::from_secs(25);

struct Test<'a> {
    sinks: &'a Sinks,
    destination: &'a Destination,
    confinement: Option<&'a Confinement>,
    report: Report,
}

impl Sinks {
    pub(crate) async fn run_test(
        &self,
        destination: &Destination,
        confinement: Option<&Confinement>,
        message_time: Option<Timestamp>,
    ) -> Result<Report, Failure> {
        let slot = self.test_slots.try_acquire(&destination.hub);
        let _slot = slot.ok_or_else(|| {
            let reason = "this node is running too many tests of the hub's endpoints";
            Failure::new(FailureKind::Throttled, reason)
        })?;
        let mut test = Test {
            sinks: self,
            destination,
            confinement,
            report: Report::new(&destination.endpoint),
        };
        let checked = within_timeout(Box::pin(test.check(message_time.is_some()))).await;
        test.conclude(checked, Step::Address);
        if let Some(now) = message_time.filter(|_| !test.report.has_failed()) {
            let delivered = within_timeout(Box::pin(test.deliver(now))).await;
            test.conclude(delivered, Step::Message);
        }
        Ok(test.report)
    }
}

impl Test<'_> {
    /// Runs the checks that send no message.
    async fn check(&mut self, is_message_next: bool) -> Result<(), SinkError> {
        let kind = self.destination.kind;
        let settings = match self.sinks.parse(kind, &self.destination.endpoint) {
            Ok(settings) => settings,
            Err(error) => {
                self.report.fail(Step::Settings, error.to_string(), &[]);
                return Ok(());
            }
        };
        let dialer = Dialer::new(&self.sinks.config, self.confinement).await;
        self.check_servers(&transport(&settings), &dialer).await;
        // A message proves more than a probe, except where one server of several can acknowledge it.
        let needs_probe = matches!(kind, EndpointType::Kafka | EndpointType::Alertmanager);
        if self.report.has_failed() || is_message_next && !needs_probe {
            return Ok(());
        }
        self.probe(settings, &dialer).await
    }

    /// Reports on each server. One that is unusable is only a warning while another of the list is usable.
    async fn check_servers(&mut self, transport: &Transport, dialer: &Dialer) {
        let attempts = transport.reach_all(dialer).await;
        let has_usable = attempts.iter().any(|(_, reached)| reached.is_usable());
        for (server, reached) in attempts {
            let (failure, step) = match reached {
                Reached::Nothing(failure) => (failure, Step::Address),
                Reached::Server(handshake) => {
                    let detail = format!("{server} accepts connections");
                    self.report.pass(Step::Address, detail);
                    match handshake {
                        None => continue,
                        Some(Err(failure)) => (failure, Step::Tls),
                        Some(Ok(())) => {
                            let detail = format!("the certificate of {server} is trusted");
                            self.report.pass(Step::Tls, detail);
                            continue;
                        }
                    }
                }
            };
            let diagnosis = Diagnosis::of(&failure, step, self.destination);
            if has_usable {
                self.report.warn(step, failure.reason, &diagnosis.settings);
            } else {
                self.report.fail(step, failure.reason, &diagnosis.settings);
            }
            self.report.advise(diagnosis.advice);
        }
    }

    fn probe<'a>(
        &'a mut self,
        settings: Settings,
        dialer: &'a Dialer,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        let destination = self.destination;
        let confinement = self.confinement;
        let report = &mut self.report;
        match settings {
            Settings::Mail(settings) => Box::pin(settings.probe(&destination.hub, dialer, report)),
            Settings::Webhook(_) | Settings::Chat(_) => {
                let reason =
                    "a webhook checks the path and the credentials only when it gets a request";
                report.skip(Step::Login, reason);
                Box::pin(async { Ok(()) })
            }
            Settings::Alertmanager(settings) => {
                let client = self.sinks.hub_of(destination);
                Box::pin(settings.probe(&destination.hub, client, dialer, report))
            }
            Settings::Influxdb(settings) => Box::pin(settings.probe(dialer, report)),
            Settings::Kafka(settings) => Box::pin(settings.probe(destination, dialer, report)),
            Settings::Files(settings) => {
                Box::pin(settings.probe(destination, dialer, confinement, report))
            }
            Settings::Postgresql(settings) => Box::pin(settings.probe(destination, dialer, report)),
            Settings::Mqtt(settings) => Box::pin(settings.probe(destination, dialer, report)),
            Settings::Amqp(settings) => Box::pin(settings.probe(destination, dialer, report)),
            Settings::Nats(settings) => Box::pin(settings.probe(destination, dialer, report)),
        }
    }

    /// Delivers the test message as a route worker would, but without retries.
    async fn deliver(&mut self, now: Timestamp) -> Result<(), SinkError> {
        let (destination, message) = message::prepare(self.destination, now)?;
        let id = message.id();
        let messages = [message];
        let mut sink = self.sinks.open(&destination, self.confinement).await?;
        match sink.send(&messages, now).await?.pop() {
            Some(Verdict::Accepted) => sink.finish().await?,
            Some(Verdict::Failed(failure)) => return Err(failure),
            Some(Verdict::Refused(reason, cause)) => {
                return Err(SinkError::new(FailureKind::InternalError, reason).with_cause(cause));
            }
            Some(Verdict::Unfit(reason)) => {
                return Err(SinkError::new(FailureKind::InternalError, reason));
            }
            Some(Verdict::Unsent) | None => {
                let reason = "the server did not acknowledge the message";
                return Err(SinkError::new(FailureKind::Transient, reason));
            }
        }
        let detail = match destination.file_name.as_str() {
            "" => format!("the server accepted the test message {id}"),
            name => format!("the test message is in the file {name}"),
        };
        self.report.remove_skipped();
        self.report.pass(Step::Message, detail);
        Ok(())
    }

    /// Reports the failure that ended a phase. It counts for `step` unless its cause points to another.
    fn conclude(&mut self, result: Result<(), SinkError>, step: Step) {
        if let Err(failure) = result {
            let diagnosis = Diagnosis::of(&failure, step, self.destination);
            self.report
                .fail(diagnosis.step, failure.reason, &diagnosis.settings);
            self.report.advise(diagnosis.advice);
        }
    }
}

fn transport(settings: &Settings) -> Transport {
    match settings {
        Settings::Webhook(settings) => settings.transport(),
        Settings::Kafka(settings) => settings.transport(),
        Settings::Files(settings) => settings.transport(),
        Settings::Postgresql(settings) => settings.transport(),
        Settings::Mqtt(settings) => settings.transport(),
        Settings::Amqp(settings) => settings.transport(),
        Settings::Influxdb(settings) => settings.transport(),
        Settings::Nats(settings) => settings.transport(),
        Settings::Alertmanager(settings) => settings.transport(),
        Settings::Mail(settings) => settings.transport(),
        Settings::Chat(settings) => settings.transport(),
    }
}

async fn within_timeout(phase: BoxFuture<'_, Result<(), SinkError>>) -> Result<(), SinkError> {
    let timed_out = |_| {
        let reason = format!("the server did not answer within {PHASE_TIMEOUT:?}");
        SinkError::new(FailureKind::Timeout, reason)
    };
    timeout(PHASE_TIMEOUT, phase).await.map_err(timed_out)?
}
