use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::kafka::cluster::tests::cluster;
use crate::kafka::protocol::ProducerId;
use crate::tests::hub;

/// What happens to one attempt to send a batch.
#[derive(Debug, Clone, Copy)]
enum Fate {
    Answered,
    LostRequest,
    LostResponse,
    FailsBeforeAppend(Code),
    FailsAfterAppend(Code),
}

const FATES: &[Fate] = &[
    Fate::Answered,
    Fate::LostRequest,
    Fate::LostResponse,
    Fate::FailsBeforeAppend(Code::NOT_ENOUGH_REPLICAS),
    Fate::FailsBeforeAppend(Code::NOT_LEADER_OR_FOLLOWER),
    Fate::FailsBeforeAppend(Code::POLICY_VIOLATION),
    Fate::FailsAfterAppend(Code::NOT_LEADER_OR_FOLLOWER),
    Fate::FailsAfterAppend(Code::REQUEST_TIMED_OUT),
];

/// A partition's log, with Kafka's check of sequence numbers.
#[derive(Default)]
struct Log {
    messages: Vec<SequenceNumber>,
    /// The sequence numbers of each producer's last batch.
    last_batches: BTreeMap<i64, std::ops::Range<i32>>,
    /// How many messages the producer has reported as accepted.
    accepted: u64,
}

impl Log {
    fn append(&mut self, (producer, first): (ProducerId, i32), batch: &Batch) {
        let numbers = first..first + batch.messages.len() as i32;
        let last = self.last_batches.entry(producer.id).or_default();
        if *last != numbers {
            assert_eq!(first, last.end, "a gap or an overlap");
            *last = numbers;
            self.messages.extend(&batch.messages);
        }
    }
}

/// Sends the partition's unfinished batch, or else a new one of `count` messages.
fn attempt(producer: &mut Producer, log: &mut Log, partition: i32, count: u64, fate: Fate) {
    let batch = producer.batches.entry(partition).or_default();
    if batch.messages.is_empty() {
        for message in log.accepted..log.accepted + count {
            batch.push(SequenceNumber(message), b"fields");
        }
    }
    let numbers = producer.sequences.next(partition).unwrap();
    let was_in_doubt = std::mem::replace(&mut batch.is_in_doubt, true);
    if !matches!(fate, Fate::LostRequest | Fate::FailsBeforeAppend(_)) {
        log.append(numbers, batch);
    }
    let code = match fate {
        Fate::LostRequest | Fate::LostResponse => return,
        Fate::Answered => Code::NONE,
        Fate::FailsBeforeAppend(code) | Fate::FailsAfterAppend(code) => code,
    };
    let settled = producer.settle_batch(partition, was_in_doubt, code, "");
    assert_eq!(settled.is_ok(), code == Code::NONE);
    log.accepted += std::mem::take(&mut producer.verdicts).len() as u64;
}

proptest! {
    #[test]
    fn retries_store_each_message_once_and_in_order(
        steps in vec((0..2_i32, 1..4_u64, select(FATES), any::<bool>(), any::<bool>()), 0..40),
    ) {
        let mut producer = Producer::new(cluster(), hub());
        let mut logs = [Log::default(), Log::default()];
        let ending = [0, 1].map(|partition| (partition, 1, Fate::Answered, false, false));
        for (id, step) in (0..).zip(steps.into_iter().chain(ending)) {
            let (partition, count, fate, is_new_call, reconnects) = step;
            if is_new_call {
                producer.begin_call(&[]);
            }
            if reconnects {
                producer.restart_sequences();
            }
            producer.sequences.newest.get_or_insert(ProducerId { id, epoch: 0 });
            attempt(&mut producer, &mut logs[partition as usize], partition, count, fate);
        }
        for log in logs {
            prop_assert_eq!(log.messages, Vec::from_iter((0..log.accepted).map(SequenceNumber)));
        }
        prop_assert!(producer.take_warnings().is_empty());
    }
}

#[test]
fn a_forgotten_producer_warns_once_and_takes_a_new_id() {
    for (code, was_in_doubt) in [
        (45, false),
        (46, false),
        (47, false),
        (49, true),
        (59, true),
    ] {
        let mut producer = Producer::new(cluster(), hub());
        producer.sequences.newest = Some(ProducerId { id: 1, epoch: 0 });
        let mut log = Log::default();
        if was_in_doubt {
            attempt(&mut producer, &mut log, 1, 5, Fate::LostResponse);
        }
        attempt(
            &mut producer,
            &mut log,
            1,
            5,
            Fate::FailsBeforeAppend(Code(code)),
        );
        assert_eq!(producer.sequences.next(1), None);
        let warning = producer.take_warnings().concat();
        assert!(warning.contains("partition 1") && warning.contains(&Code(code).to_string()));
        assert_eq!(warning.contains("stored twice"), was_in_doubt);
        assert!(producer.take_warnings().is_empty());
    }
}

#[test]
fn a_duplicate_of_an_unanswered_attempt_is_accepted() {
    let mut producer = Producer::new(cluster(), hub());
    producer.sequences.newest = Some(ProducerId { id: 1, epoch: 0 });
    attempt(&mut producer, &mut Log::default(), 1, 5, Fate::LostResponse);
    producer
        .settle_batch(1, true, Code::DUPLICATE_SEQUENCE_NUMBER, "")
        .unwrap();
    assert_eq!(
        Vec::from_iter(producer.verdicts.into_values()),
        vec![Verdict::Accepted; 5]
    );
}
