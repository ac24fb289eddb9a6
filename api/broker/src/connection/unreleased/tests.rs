use proptest::prelude::*;
use roost_model::PartitionId;
use roost_model::plain::Publish;

use super::*;

const IDS: u16 = 3;
const ID: NonZeroU16 = NonZeroU16::MIN;

fn digest(payload: u8) -> PublishDigest {
    PublishDigest::of(&Publish {
        payload: vec![payload].into(),
        ..Publish::default()
    })
}

fn row(packet_id: NonZeroU16, epoch: u64, number: u64) -> ReceiptRow {
    ReceiptRow {
        partition: PartitionId(0),
        packet_id,
        epoch,
        number,
    }
}

#[derive(Debug, Clone)]
enum Step {
    Publish {
        id: NonZeroU16,
        payload: u8,
        has_dup: bool,
        is_refused: bool,
    },
    Release(NonZeroU16),
    StartDeletion,
    FinishDeletion,
    /// Reads the receipts again, as a gateway does for a child.
    Reload,
    /// The bits select the receipts that the running deletion has removed.
    Reconnect(u8),
}

fn step() -> impl Strategy<Value = Step> {
    let id = || (1..=IDS).prop_map(|id| NonZeroU16::new(id).unwrap());
    let publish = (id(), 0..3u8, any::<bool>(), prop::bool::weighted(0.1));
    prop_oneof![
        5 => publish.prop_map(|(id, payload, has_dup, is_refused)| {
            Step::Publish { id, payload, has_dup, is_refused }
        }),
        3 => id().prop_map(Step::Release),
        2 => Just(Step::StartDeletion),
        2 => Just(Step::FinishDeletion),
        1 => Just(Step::Reload),
        1 => any::<u8>().prop_map(Step::Reconnect),
    ]
}

/// A kept session, its partition, and what the protocol expects of them.
#[derive(Default)]
struct World {
    machine: Unreleased,
    epoch: u64,
    number: u64,
    /// The receipts in the partition, each with the payload of its message, oldest first.
    stored: Vec<(ReceiptRow, u8)>,
    deleting: Option<(Vec<ReceiptRow>, usize)>,
    /// The message that each identifier stands for, and whether its PUBREL has arrived.
    expected: BTreeMap<NonZeroU16, (ReceiptRow, u8, bool)>,
    /// For each PUBCOMP that is due, in order, a receipt that is as late as any that it frees.
    completions: VecDeque<ReceiptRow>,
}

impl World {
    fn run(&mut self, step: &Step) {
        match *step {
            Step::Publish {
                id,
                payload,
                has_dup,
                is_refused,
            } => self.publish(id, payload, has_dup, is_refused),
            Step::Release(id) => self.release(id),
            Step::StartDeletion => {
                let running = self.deleting.take();
                self.deleting = running.or_else(|| self.machine.next_deletion());
            }
            Step::FinishDeletion => {
                if let Some((rows, count)) = self.deleting.take() {
                    self.stored.retain(|(row, _)| !rows.contains(row));
                    self.machine.on_deleted(count);
                }
            }
            Step::Reload => self.load(),
            Step::Reconnect(removed) => self.reconnect(removed),
        }
        while let Some(id) = self.machine.pop_completed() {
            let last = self.completions.pop_front().unwrap();
            assert_eq!(id, last.packet_id, "PUBCOMP is out of order");
            assert!(self.is_free(last), "PUBCOMP precedes the deletion");
            self.expected
                .retain(|_, (row, _, is_released)| !(*is_released && *row == last));
        }
    }

    fn is_free(&self, last: ReceiptRow) -> bool {
        let mut rows = self.stored.iter().map(|(row, _)| row);
        rows.all(|row| row.packet_id != last.packet_id || last.precedes(row))
    }

    fn publish(&mut self, id: NonZeroU16, payload: u8, has_dup: bool, is_refused: bool) {
        let expected = match self.expected.get(&id) {
            Some((_, known, _)) if *known == payload => Arrival::Duplicate,
            Some(_) if has_dup => Arrival::ChangedDuplicate,
            _ => Arrival::New,
        };
        let arrival = self.machine.classify(id, digest(payload), has_dup);
        assert_eq!(arrival, expected);
        if arrival != Arrival::New {
            return;
        }
        self.number += 1;
        let receipt = row(id, self.epoch, self.number);
        self.machine
            .accept(id, Some(digest(payload)), Some(receipt));
        if is_refused {
            self.machine.forget(id);
            self.expected.remove(&id);
        } else {
            self.stored.push((receipt, payload));
            self.expected.insert(id, (receipt, payload, false));
        }
    }

    fn release(&mut self, id: NonZeroU16) {
        let waiting = self.machine.removals.len();
        let is_known = self.machine.release(id);
        let now = row(id, self.epoch, self.number);
        match self.expected.get_mut(&id) {
            Some((receipt, _, is_released)) => {
                assert!(is_known);
                if !std::mem::replace(is_released, true) {
                    self.completions.push_back(*receipt);
                }
            }
            None if !is_known => assert!(self.is_free(now), "PUBCOMP precedes the deletion"),
            None if self.machine.removals.len() > waiting => self.completions.push_back(now),
            None => assert!(self.completions.iter().any(|due| due.packet_id == id)),
        }
    }

    fn load(&mut self) {
        // Keys do not sort by age, so try both orders.
        let mut stored = self.stored.clone();
        if self.epoch.is_multiple_of(2) {
            stored.reverse();
        }
        for (receipt, payload) in stored {
            self.machine.restore(receipt, Some(digest(payload)));
        }
    }

    fn reconnect(&mut self, removed: u8) {
        let (rows, _) = self.deleting.take().unwrap_or_default();
        for (index, receipt) in rows.iter().enumerate() {
            if (removed >> (index % 8)) & 1 == 1 {
                self.stored.retain(|(other, _)| other != receipt);
            }
        }
        let latest = self.stored.iter();
        let latest = latest.map(|&(row, payload)| (row.packet_id, (row, payload, false)));
        let before = std::mem::replace(&mut self.expected, latest.collect());
        for (id, unreleased) in before.iter().filter(|(_, known)| !known.2) {
            assert_eq!(self.expected.get(id), Some(unreleased), "a receipt is lost");
        }
        self.machine = Unreleased::default();
        self.completions.clear();
        self.epoch += 1;
        self.number = 0;
        self.load();
    }
}

proptest! {
    #[test]
    fn any_packets_and_reconnects_store_each_message_once(steps in prop::collection::vec(step(), 0..120)) {
        let mut world = World::default();
        for step in &steps {
            world.run(step);
        }
        for id in (1..=IDS).filter_map(NonZeroU16::new) {
            world.run(&Step::Release(id));
        }
        for step in [Step::FinishDeletion, Step::StartDeletion, Step::FinishDeletion] {
            world.run(&step);
        }
        prop_assert!(world.stored.is_empty() && world.completions.is_empty());
        prop_assert!(world.machine.publishes.is_empty() && world.machine.removals.is_empty());
    }
}

#[test]
fn a_receipt_without_a_digest_makes_every_publish_a_duplicate() {
    let mut machine = Unreleased::default();
    machine.restore(row(ID, 1, 1), None);
    assert_eq!(machine.classify(ID, digest(1), false), Arrival::Duplicate);
}

#[test]
fn a_session_that_is_not_kept_completes_without_a_deletion() {
    let mut machine = Unreleased::default();
    machine.accept(ID, Some(digest(1)), None);
    assert_eq!(machine.classify(ID, digest(2), false), Arrival::New);
    machine.accept(ID, Some(digest(2)), None);
    assert!(machine.release(ID));
    assert_eq!(machine.next_deletion(), None);
    assert_eq!(machine.pop_completed(), Some(ID));
    assert!(!machine.release(ID));
}

#[test]
fn a_receipt_from_before_a_forced_failover_matches_only_with_dup() {
    for stored in [Some(digest(1)), None] {
        let mut machine = Unreleased {
            fork_epoch: 5,
            ..Unreleased::default()
        };
        machine.restore(row(ID, 4, 1), stored);
        assert_eq!(machine.classify(ID, digest(1), true), Arrival::Duplicate);
        assert_eq!(machine.classify(ID, digest(1), false), Arrival::New);
        machine.accept(ID, Some(digest(1)), Some(row(ID, 6, 1)));
        assert_eq!(machine.classify(ID, digest(1), false), Arrival::Duplicate);
    }
}
