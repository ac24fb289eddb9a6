//! The sink. It sends in rounds of at most one batch for each partition, and starts no round before the last has ended.
//!
//! Nothing is therefore in flight behind a batch that may be refused, which keeps each device's order. What happens to
//! a batch depends on the leader's answer:
//!
//! | answer | the batch |
//! |---|---|
//! | stored, or a duplicate of an earlier attempt | ends; its messages are accepted |
//! | too large or invalid | is split; a single message is refused |
//! | none, or an error that can follow the append | is *in doubt*, and is repeated unchanged until one of the above |
//! | another error | is repeated for a while, then dropped |
//!
//! A batch in doubt outlives a failed or cancelled [`Sink::send`], so the leader drops its copy after any
//! outage.
//!
//! A rebuilt cluster gives our producer id to someone else, and could then mistake our batches for copies of theirs. So
//! each new connection checks the topic's id. For brokers that have none, a new connection also takes a new producer id
//! for all batches that are not in doubt.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all, maybe_done, select_all};
use roost_actors::sink::{Sink, SinkError, Verdict};
use roost_model::kafka::batch::HEADER_BYTES;
use roost_model::routing::RoutedMessage;
use roost_model::{HubName, SequenceNumber, Timestamp, exponential_backoff};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::batch::{Batch, MAX_RECORD_PREFIX_BYTES, encode_fields, partition_of};
use super::batch_limit::BatchLimit;
use super::cluster::Cluster;
use super::connection::Connection;
use super::error::{Cause, Code, Error, restart_warning};
use super::protocol::Produce;
use super::quota::Quota;
use super::request::{InFlight, Outcome, produce};
use super::sequences::Sequences;
use super::topic::TopicIdentity;
use crate::dial::Server;
use crate::failure::RESPONSE_TIMEOUT;

/// A call starts no further round after this time, so that the route worker's cursor advances.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long errors are retried before they are reported. Kafka replaces a dead leader after 9 s.
const RETRY_TIME: Duration = Duration::from_secs(15);
/// The initial and the maximum delay between those retries.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// While a leader does not answer, the brokers are asked in turn for the metadata at this interval.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A call ends after this many refusals without a success in between, because the topic may refuse everything.
const MAX_REFUSALS_IN_A_ROW: usize = 16;
/// Bounds the verdicts of messages that are not offered again, such as those that an operator has skipped.
const MAX_UNCLAIMED_VERDICTS: usize = 16_384;

pub(super) struct Producer {
    cluster: Cluster,
    hub: HubName,
    sequences: Sequences,
    /// The topic to which `sequences` and the connections belong.
    identity: TopicIdentity,
    batch_limit: BatchLimit,
    quota: Quota,
    /// The unfinished batches of the current round, by partition.
    batches: BTreeMap<i32, Batch>,
    /// At most one request for each broker.
    in_flight: Vec<InFlight>,
    /// The connections to leaders that have no request in flight, by broker.
    idle: BTreeMap<i32, Connection>,
    /// The verdicts that were not returned yet.
    verdicts: BTreeMap<SequenceNumber, Verdict>,
    /// The messages that were refused since the last success in this call.
    refused_in_a_row: Vec<SequenceNumber>,
    /// The last error of the current round in this call, and the time of the first.
    failing: Option<(Error, Instant)>,
    /// The first warning about each partition that was not returned yet.
    warnings: BTreeMap<i32, String>,
}

impl Producer {
    pub(super) fn new(cluster: Cluster, hub: HubName) -> Self {
        Self {
            batch_limit: BatchLimit::new(cluster.client.settings.max_message_bytes),
            identity: cluster.topic.identity.clone(),
            cluster,
            hub,
            sequences: Sequences::default(),
            quota: Quota::new(),
            batches: BTreeMap::new(),
            in_flight: Vec::new(),
            idle: BTreeMap::new(),
            verdicts: BTreeMap::new(),
            refused_in_a_row: Vec::new(),
            failing: None,
            warnings: BTreeMap::new(),
        }
    }

    /// Finishes the batches in doubt, then sends at least one round of the messages that have no verdict.
    async fn deliver(
        &mut self,
        mut rest: &[RoutedMessage],
        now: Timestamp,
    ) -> Result<(), SinkError> {
        self.finish_round(now).await?;
        let started_at = Instant::now();
        loop {
            let has_verdict =
                |message: &&RoutedMessage| self.verdicts.contains_key(&message.sequence);
            rest = &rest[rest.iter().take_while(has_verdict).count()..];
            // The last few messages stay in this call, whose successes show that a refusal is the message's fault.
            let should_yield =
                started_at.elapsed() >= PROGRESS_INTERVAL && rest.len() > MAX_REFUSALS_IN_A_ROW;
            if rest.is_empty()
                || should_yield
                || self.refused_in_a_row.len() >= MAX_REFUSALS_IN_A_ROW
            {
                return Ok(());
            }
            let round_bytes = self.quota.admit().await?;
            self.refresh_if_stale().await?;
            self.quota.was_full = self.fill_batches(rest, round_bytes);
            let limit = self.batch_limit.bytes();
            self.finish_round(now).await?;
            if self.batch_limit.bytes() == limit && self.refused_in_a_row.is_empty() {
                self.batch_limit.grow();
            }
        }
    }

    /// Adds messages to batches until one does not fit. Returns whether `round_bytes` was the limit.
    fn fill_batches(&mut self, messages: &[RoutedMessage], round_bytes: usize) -> bool {
        let mut fields = Vec::new();
        let mut total = 0;
        for message in messages {
            if self.verdicts.contains_key(&message.sequence) {
                continue;
            }
            let key = message.sender.device.as_str().as_bytes();
            let partition = partition_of(key, self.cluster.partitions());
            encode_fields(&mut fields, &self.hub, message);
            let size = self.batches.get(&partition).map(Batch::size);
            let added = MAX_RECORD_PREFIX_BYTES + fields.len() + size.map_or(HEADER_BYTES, |_| 0);
            if total > 0 && total + added > round_bytes {
                return true;
            }
            if size.is_some_and(|size| size + added > self.batch_limit.bytes()) {
                break;
            }
            total += added;
            let batch = self.batches.entry(partition).or_default();
            batch.push(message.sequence, &fields);
        }
        false
    }

    /// Sends the batches until none is left, following their leaders.
    async fn finish_round(&mut self, now: Timestamp) -> Result<(), SinkError> {
        let mut failures = 0;
        while !self.batches.is_empty() {
            self.quota.admit_repeat().await?;
            self.refresh_if_stale().await?;
            let started = self.start_requests(now).await;
            let result = started.and(self.await_responses().await);
            if self.batches.is_empty() {
                break;
            }
            if result.is_err() || !self.in_flight.is_empty() {
                self.cluster.change_source();
            }
            if let Err(error) = result {
                let (last, since) = self.failing.take().unzip();
                let since = since.unwrap_or_else(Instant::now);
                // A former leader may have outdated users and rights, so its refusal needs another broker's metadata.
                let is_confirmed =
                    error.cause == Cause::Quota || last.is_some_and(|last| last.is_final());
                if error.is_final() && is_confirmed || since.elapsed() >= RETRY_TIME {
                    return Err(error.into());
                }
                self.failing = Some((error, since));
                sleep(exponential_backoff(RETRY_DELAY.0, RETRY_DELAY.1, failures)).await;
                failures += 1;
            }
        }
        self.failing = None;
        Ok(())
    }

    /// Reads the metadata if it is stale, but stops waiting for it when the last request in flight ends.
    async fn refresh_if_stale(&mut self) -> Result<(), Error> {
        if !self.cluster.is_stale() {
            return Ok(());
        }
        let has_requests = !self.in_flight.is_empty();
        let outcomes = join_all(self.in_flight.iter_mut().map(|one| &mut one.outcome));
        tokio::select! {
            biased;
            _ = outcomes, if has_requests => Ok(()),
            refreshed = self.cluster.refresh() => refreshed,
        }
    }

    /// Gives up on former leaders, and on a topic or partitions that no longer exist.
    fn follow_metadata(&mut self) {
        let former = std::mem::replace(&mut self.identity, self.cluster.topic.identity.clone());
        if self.identity.contradicts(&former) {
            self.in_flight.clear();
            self.idle.clear();
            self.sequences = Sequences::default();
        }
        let cluster = &self.cluster;
        self.in_flight.retain(|request| {
            let leader = Some((request.broker, &request.server));
            (request.partitions.iter())
                .all(|(partition, _)| cluster.leader(*partition).ok() == leader)
        });
        (self.idle).retain(|broker, _| cluster.topic.brokers.contains_key(broker));
        for partition in self.batches.split_off(&cluster.partitions()).into_keys() {
            self.sequences.restart(partition);
        }
    }

    /// Returns whether a batch that was never sent has a leader to which there is no connection.
    fn needs_connection(&self) -> bool {
        let is_connected = |broker| {
            self.idle.get(&broker).is_some_and(Connection::is_reusable)
                || self.in_flight.iter().any(|one| one.broker == broker)
        };
        let unsent = self.batches.iter().filter(|(_, batch)| !batch.is_in_doubt);
        let mut leaders = unsent.filter_map(|(partition, _)| self.cluster.leader(*partition).ok());
        leaders.any(|(broker, _)| !is_connected(broker))
    }

    /// Makes the partitions without a batch in doubt take a new producer id.
    fn restart_sequences(&mut self) {
        let batches = &self.batches;
        let is_in_doubt = |index| batches.get(&index).is_some_and(|one| one.is_in_doubt);
        self.sequences.restart_all(is_in_doubt);
    }

    /// Keeps only the batches in doubt. The messages of the others are encoded again if they are still offered.
    fn begin_call(&mut self, messages: &[RoutedMessage]) {
        self.batches.retain(|_, batch| batch.is_in_doubt);
        if let Some(first) = messages.first() {
            self.abandon_before(first.sequence);
        }
        self.refused_in_a_row.clear();
        self.failing = None;
    }

    /// Gives up the batches that begin before `first`, because an operator has skipped their messages.
    fn abandon_before(&mut self, first: SequenceNumber) {
        let is_skipped = |_: &i32, batch: &mut Batch| batch.messages[0] < first;
        for (partition, _) in self.batches.extract_if(.., is_skipped) {
            self.sequences.restart(partition);
            self.in_flight
                .retain(|request| request.partitions.iter().all(|(one, _)| *one != partition));
        }
    }

    /// Sends each batch that is not in flight. Fails if one of them cannot be sent yet.
    async fn start_requests(&mut self, now: Timestamp) -> Result<(), Error> {
        self.follow_metadata();
        if self.needs_connection() {
            self.restart_sequences();
        }
        let needs_id = (self.batches.keys()).any(|one| self.sequences.next(*one).is_none());
        if needs_id {
            let id = self.cluster.new_producer_id().await?;
            self.follow_metadata();
            self.sequences.newest = Some(id);
        }
        let mut result = Ok(());
        let mut by_leader = BTreeMap::<i32, (Server, Vec<_>)>::new();
        for (&partition, batch) in &self.batches {
            match self.cluster.leader(partition) {
                Ok((broker, _)) if self.in_flight.iter().any(|one| one.broker == broker) => {}
                Ok((broker, _)) if batch.needs_own_request() && by_leader.contains_key(&broker) => {
                }
                Ok((broker, server)) => {
                    let numbers = self.sequences.next(partition);
                    let encoded =
                        numbers.map(|(id, first)| (partition, batch.encode(id, first, now)));
                    let entry = by_leader.entry(broker);
                    let (_, batches) = entry.or_insert_with(|| (server.clone(), Vec::new()));
                    batches.extend(encoded);
                }
                Err(error) => result = Err(error),
            }
        }
        for (broker, (server, batches)) in by_leader {
            let mut partitions = Vec::new();
            for (partition, _) in &batches {
                if let Some(batch) = self.batches.get_mut(partition) {
                    partitions.push((*partition, std::mem::replace(&mut batch.is_in_doubt, true)));
                }
            }
            let client = Arc::clone(&self.cluster.client);
            let topic = client.settings.topic.clone();
            let idle = self.idle.remove(&broker);
            let request = Produce { topic, batches };
            let identity = self.identity.clone();
            let leader = (broker, server.clone());
            self.in_flight.push(InFlight {
                outcome: maybe_done(produce(client, leader, idle, identity, request).boxed()),
                broker,
                server,
                partitions,
            });
        }
        result
    }

    /// Processes the responses that arrive within [`LEADER_CHECK_INTERVAL`]. Returns the first error.
    async fn await_responses(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + LEADER_CHECK_INTERVAL;
        let mut result = Ok(());
        while !self.in_flight.is_empty() {
            let outcomes = select_all(self.in_flight.iter_mut().map(|one| &mut one.outcome));
            let Ok(((), index, _)) = timeout_at(deadline, outcomes).await else {
                break;
            };
            let mut request = self.in_flight.swap_remove(index);
            if let Some(outcome) = Pin::new(&mut request.outcome).take_output() {
                result = result.and(self.process(&request, outcome));
            }
        }
        result
    }

    fn process(&mut self, request: &InFlight, outcome: Outcome) -> Result<(), Error> {
        let (connection, mut response) = match outcome {
            Outcome::Answered(connection, response) => (connection, response),
            Outcome::Unanswered(error) => {
                for (partition, _) in &request.partitions {
                    let batch = self.batches.entry(*partition);
                    batch.and_modify(|batch| batch.unanswered += 1);
                }
                self.quota.shrink();
                return Err(error);
            }
            Outcome::Unsent(error) => {
                for (partition, was_in_doubt) in &request.partitions {
                    let batch = self.batches.entry(*partition);
                    batch.and_modify(|batch| batch.is_in_doubt = *was_in_doubt);
                }
                return Err(error);
            }
        };
        self.idle.insert(request.broker, *connection);
        self.quota.record(request.broker, response.throttle_time);
        let mut result = Ok(());
        for &(partition, was_in_doubt) in &request.partitions {
            let missing = (Code::UNKNOWN_SERVER_ERROR, String::new());
            let (code, detail) = response.results.remove(&partition).unwrap_or(missing);
            result = result.and(self.settle_batch(partition, was_in_doubt, code, &detail));
        }
        result
    }

    /// Applies a leader's answer to a batch. Fails if the batch has to be sent again.
    fn settle_batch(
        &mut self,
        partition: i32,
        was_in_doubt: bool,
        code: Code,
        detail: &str,
    ) -> Result<(), Error> {
        let Some(mut batch) = self.batches.remove(&partition) else {
            return Ok(());
        };
        if code == Code::NONE || code == Code::DUPLICATE_SEQUENCE_NUMBER && was_in_doubt {
            self.sequences.advance(partition, batch.messages.len());
            self.refused_in_a_row.clear();
            let accepted = batch.messages.iter().map(|one| (*one, Verdict::Accepted));
            self.verdicts.extend(accepted);
            return Ok(());
        }
        let topic = &self.cluster.client.settings.topic;
        let error = Error::of_partition(topic, partition, code, detail);
        match code {
            Code::MESSAGE_TOO_LARGE | Code::RECORD_LIST_TOO_LARGE | Code::INVALID_RECORD => {
                if was_in_doubt {
                    // If an earlier attempt was stored, other records under its numbers would pass for duplicates.
                    self.sequences.restart(partition);
                }
                if let [message] = batch.messages[..] {
                    let reason = format!("{error}; the record has {} bytes", batch.size());
                    self.verdicts
                        .insert(message, Verdict::Refused(reason, None));
                    self.refused_in_a_row.push(message);
                } else {
                    (self.batch_limit).shrink(batch.size(), code != Code::INVALID_RECORD);
                }
                return Ok(());
            }
            // The leader has lost this producer's earlier batches or its state, so it cannot recognize this batch.
            // A batch that it cannot have yet is a duplicate only of another producer's.
            Code::DUPLICATE_SEQUENCE_NUMBER
            | Code::OUT_OF_ORDER_SEQUENCE_NUMBER
            | Code::UNKNOWN_PRODUCER_ID
            | Code::INVALID_PRODUCER_EPOCH
            | Code::INVALID_PRODUCER_ID_MAPPING => {
                let warning = restart_warning(topic, partition, code, was_in_doubt);
                self.warnings.entry(partition).or_insert(warning);
                self.sequences.restart(partition);
                batch.is_in_doubt = false;
            }
            // These precede the append.
            Code::TOPIC_AUTHORIZATION_FAILED
            | Code::NOT_ENOUGH_REPLICAS
            | Code::INVALID_TIMESTAMP
            | Code::CORRUPT_MESSAGE => batch.is_in_doubt = was_in_doubt,
            _ => {}
        }
        self.batches.insert(partition, batch);
        Err(error)
    }

    /// Explains why a call has run out of time.
    fn timeout_error(&mut self) -> Error {
        let silent = match self.in_flight.first() {
            Some(request) => &request.server,
            None => &self.cluster.client.settings.servers[0],
        };
        let last = self.failing.take().map(|(error, _)| error);
        last.unwrap_or_else(|| Error::timeout(silent, RESPONSE_TIMEOUT))
    }

    /// Returns the verdicts of `messages`, with `fallback` for those that have none.
    fn claim_verdicts(&mut self, messages: &[RoutedMessage], fallback: &Verdict) -> Vec<Verdict> {
        let is_accepted =
            |one: &RoutedMessage| self.verdicts.get(&one.sequence) == Some(&Verdict::Accepted);
        if self.refused_in_a_row.len() >= MAX_REFUSALS_IN_A_ROW && messages.iter().any(is_accepted)
        {
            // The topic may have begun to refuse everything, and earlier successes would make these refusals final.
            for message in &self.refused_in_a_row {
                self.verdicts.remove(message);
            }
        }
        let claimed = messages.iter().map(|message| {
            let verdict = self.verdicts.remove(&message.sequence);
            verdict.unwrap_or_else(|| fallback.clone())
        });
        let claimed = claimed.collect();
        while self.verdicts.len() > MAX_UNCLAIMED_VERDICTS {
            self.verdicts.pop_first();
        }
        claimed
    }
}

impl Sink for Producer {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            self.begin_call(messages);
            let fallback = match timeout(RESPONSE_TIMEOUT, self.deliver(messages, now)).await {
                Ok(Ok(())) => Verdict::Unsent,
                Ok(Err(failure)) => Verdict::Failed(failure),
                Err(_) => {
                    self.cluster.change_source();
                    Verdict::Failed(self.timeout_error().into())
                }
            };
            Ok(self.claim_verdicts(messages, &fallback))
        })
    }

    fn survives_failures(&self) -> bool {
        true
    }

    fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings).into_values().collect()
    }
}

#[cfg(test)]
mod tests;
