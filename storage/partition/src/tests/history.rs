//! Randomly generated logs.

mod queue_steps;

use std::collections::HashMap;

use bytes::Bytes;
use proptest::prelude::*;
use roost_model::twin::SectionChange;
use roost_model::{
    Channel, Channels, ConnectionEpoch, Level, NodeId, Precondition, SequenceNumber, Status,
};

use self::queue_steps::QueueStep;
use super::support::{
    Replica, all_hub_events, append, attach, create, id, index_path, keys, one_shot, patch, record,
    report, update, update_twin, will,
};
use crate::operation::{Operation, OperationBatch};
use crate::{
    BuildIndex, DeleteCheckpoint, DeleteIdentity, Detach, DetachReason, Payload, SetCheckpoint,
    Subscribe, TrimEvents,
};

const NAMES: [&str; 6] = ["a", "b", "c", "a/m", "a/n", "b/m"];

/// One entry of the log.
#[derive(Debug, Clone)]
pub(super) enum Entry {
    Blank,
    Membership(u8),
    Operations { clock_step: i8, steps: Vec<Step> },
}

/// An abstract operation that can be applied in any state.
#[derive(Debug, Clone)]
pub(super) enum Step {
    Create {
        target: usize,
        disabled: bool,
    },
    Update {
        target: usize,
        disabled: bool,
        key: u8,
    },
    Delete {
        target: usize,
    },
    Attach {
        target: usize,
        node: u64,
        will: bool,
    },
    Subscribe {
        target: usize,
        methods: bool,
        stale: bool,
    },
    Detach {
        target: usize,
        why: usize,
        stale: bool,
    },
    Append(Vec<(usize, Kind)>),
    Checkpoint {
        group: u8,
        percent: u64,
    },
    DeleteCheckpoint {
        group: u8,
    },
    Trim {
        percent: u64,
    },
    Twin {
        target: usize,
        kind: usize,
        key: usize,
    },
    Report {
        target: usize,
        stale: bool,
        key: usize,
    },
    Queue(QueueStep),
    Index {
        path: usize,
        step: u32,
        evict: usize,
    },
}

/// How a record relates to its sender's session.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Next,
    Resent,
    Skipping,
    Superseded,
    OneShot,
}

fn step() -> impl Strategy<Value = Step> {
    let target = || 0..NAMES.len();
    let kind = prop_oneof![
        12 => Just(Kind::Next),
        2 => Just(Kind::Resent),
        1 => Just(Kind::Skipping),
        1 => Just(Kind::Superseded),
        2 => Just(Kind::OneShot),
    ];
    prop_oneof![
        4 => (target(), prop::bool::weighted(0.1))
            .prop_map(|(target, disabled)| Step::Create { target, disabled }),
        2 => (target(), prop::bool::weighted(0.3), 1u8..3)
            .prop_map(|(target, disabled, key)| Step::Update { target, disabled, key }),
        1 => target().prop_map(|target| Step::Delete { target }),
        5 => (target(), 1u64..4, any::<bool>())
            .prop_map(|(target, node, will)| Step::Attach { target, node, will }),
        2 => (target(), 0usize..6, any::<bool>())
            .prop_map(|(target, why, stale)| Step::Detach { target, why, stale }),
        3 => (target(), any::<bool>(), prop::bool::weighted(0.2))
            .prop_map(|(target, methods, stale)| Step::Subscribe { target, methods, stale }),
        14 => prop::collection::vec((target(), kind), 0..6).prop_map(Step::Append),
        1 => (0u8..3, 0u64..=110).prop_map(|(group, percent)| Step::Checkpoint { group, percent }),
        1 => (0u8..3).prop_map(|group| Step::DeleteCheckpoint { group }),
        1 => (0u64..=110).prop_map(|percent| Step::Trim { percent }),
        4 => (target(), 0usize..4, 0usize..4).prop_map(|(target, kind, key)| Step::Twin { target, kind, key }),
        4 => (target(), prop::bool::weighted(0.2), 0usize..4)
            .prop_map(|(target, stale, key)| Step::Report { target, stale, key }),
        14 => queue_steps::step(NAMES.len()).prop_map(Step::Queue),
        3 => (0usize..4, 1u32..4, 0usize..4)
            .prop_map(|(path, step, evict)| Step::Index { path, step, evict }),
    ]
}

pub(super) fn entries(count: usize) -> impl Strategy<Value = Vec<Entry>> {
    let operations = (-3i8..20, prop::collection::vec(step(), 1..4))
        .prop_map(|(clock_step, steps)| Entry::Operations { clock_step, steps });
    let entry = prop_oneof![
        1 => Just(Entry::Blank),
        1 => any::<u8>().prop_map(Entry::Membership),
        30 => operations,
    ];
    // Initial identities, so that most steps find one.
    let start = Entry::Operations {
        clock_step: 1,
        steps: (0..NAMES.len())
            .map(|target| Step::Create {
                target,
                disabled: false,
            })
            .collect(),
    };
    let attached = Entry::Operations {
        clock_step: 1,
        steps: (0..NAMES.len())
            .map(|target| Step::Attach {
                target,
                node: 1,
                will: true,
            })
            .collect(),
    };
    prop::collection::vec(entry, 1..count).prop_map(move |rest| {
        [start.clone(), attached.clone()]
            .into_iter()
            .chain(rest)
            .collect()
    })
}

/// Returns a replica that has applied `entries` one at a time.
pub(super) fn run_history(entries: &[Entry]) -> Replica {
    run_history_at(Level::FIRST, entries)
}

pub(super) fn run_history_at(level: Level, entries: &[Entry]) -> Replica {
    let mut replica = Replica::new();
    replica.level = level;
    extend_history(&mut replica, entries);
    replica
}

/// Applies `entries` one at a time, at the replica's level.
pub(super) fn extend_history(replica: &mut Replica, entries: &[Entry]) {
    for entry in entries {
        let payload = match entry {
            Entry::Blank => Payload::Blank,
            Entry::Membership(members) => Payload::Membership(Bytes::from(vec![*members])),
            Entry::Operations { clock_step, steps } => {
                replica.now.0 = replica.now.0.saturating_add_signed(i64::from(*clock_step));
                let operations = steps
                    .iter()
                    .filter_map(|step| operation(replica, step))
                    .collect();
                Payload::Command(
                    OperationBatch {
                        at: replica.now,
                        operations,
                        hub: Some(all_hub_events()),
                    }
                    .encode_at(replica.level),
                )
            }
        };
        replica.apply(payload);
    }
}

fn operation(replica: &Replica, step: &Step) -> Option<Operation> {
    let reader = replica.reader();
    let existing = |target: usize| reader.identity(&id(NAMES[target])).unwrap();
    let next = reader.bounds().next.get();
    Some(match step {
        Step::Create { target, disabled } => {
            let mut operation = create(NAMES[*target]);
            if *disabled {
                operation.draft.status = Status::Disabled;
            }
            operation.into()
        }
        Step::Update {
            target,
            disabled,
            key,
        } => {
            let mut operation = update(&existing(*target)?);
            operation.authentication = Some(keys(*key));
            if !NAMES[*target].contains('/') {
                operation.status = if *disabled {
                    Status::Disabled
                } else {
                    Status::Enabled
                };
            }
            operation.into()
        }
        Step::Delete { target } => DeleteIdentity {
            identity: id(NAMES[*target]),
            precondition: Precondition::Any,
        }
        .into(),
        Step::Attach {
            target,
            node,
            will: with_will,
        } => {
            let mut operation = attach(&existing(*target)?);
            operation.node = NodeId(*node);
            operation.will = with_will.then(|| will("gone"));
            operation.clean = *node == 3;
            operation.into()
        }
        Step::Detach { target, why, stale } => {
            let identity = id(NAMES[*target]);
            let epoch = reader.session(&identity)?.epoch.get() - u64::from(*stale);
            Detach {
                identity,
                epoch: ConnectionEpoch(epoch),
                why: reason(*why),
            }
            .into()
        }
        Step::Subscribe {
            target,
            methods,
            stale,
        } => {
            let identity = id(NAMES[*target]);
            let epoch = reader.session(&identity)?.epoch.get() - u64::from(*stale);
            let channel = if *methods {
                Channel::Methods
            } else {
                Channel::DeviceBound
            };
            Subscribe {
                identity,
                epoch: ConnectionEpoch(epoch),
                channels: Channels::NONE.with(channel),
            }
            .into()
        }
        Step::Append(records) => append(&resolve(replica, records)).into(),
        Step::Checkpoint { group, percent } => {
            let sequence = SequenceNumber(next * percent / 100);
            SetCheckpoint {
                group: format!("group{group}"),
                sequence,
            }
            .into()
        }
        Step::DeleteCheckpoint { group } => DeleteCheckpoint {
            group: format!("group{group}"),
        }
        .into(),
        Step::Trim { percent } => TrimEvents {
            before: SequenceNumber(next * percent / 100),
        }
        .into(),
        Step::Twin { target, kind, key } => twin_step(NAMES[*target], *kind, *key),
        Step::Report { target, stale, key } => {
            let epoch = reader.session(&id(NAMES[*target]))?.epoch.get() - u64::from(*stale);
            report(NAMES[*target], ConnectionEpoch(epoch), TWIN_PATCHES[*key]).into()
        }
        Step::Queue(step) => queue_steps::operation(replica, &NAMES, step)?,
        Step::Index { path, step, evict } => BuildIndex {
            path: index_path(INDEXABLE[*path]),
            most: 3,
            instead_of: Some(index_path(INDEXABLE[*evict])),
            step: *step,
        }
        .into(),
    })
}

pub(super) const INDEXABLE: [&str; 4] = [
    "tags.a",
    "properties.desired.a",
    "properties.reported.o.b",
    "properties.reported.a",
];

const TWIN_PATCHES: [&str; 4] = [
    r#"{"a":1,"o":{"b":[1,2]}}"#,
    r#"{"a":null,"o":{"b":"x","c":0.5}}"#,
    r#"{"o":null}"#,
    r#"{"a":{"deep":true}}"#,
];

fn twin_step(name: &str, kind: usize, key: usize) -> Operation {
    let mut operation = update_twin(name);
    let patch = patch(TWIN_PATCHES[key]);
    match kind {
        0 => operation.desired = Some(SectionChange::Merge(patch)),
        1 => operation.tags = Some(SectionChange::Merge(patch)),
        2 => {
            operation.replace = true;
            operation.tags = Some(SectionChange::Replace(patch.clone()));
            operation.desired = Some(SectionChange::Replace(patch));
        }
        _ => operation.desired = Some(SectionChange::Clear),
    }
    operation.into()
}

fn reason(number: usize) -> DetachReason {
    [
        DetachReason::Clean,
        DetachReason::Lost,
        DetachReason::Expired,
        DetachReason::Revoked,
        DetachReason::NodeLost,
        DetachReason::GraceExpired,
    ][number]
}

fn resolve(replica: &Replica, records: &[(usize, Kind)]) -> Vec<Bytes> {
    let reader = replica.reader();
    let mut sent: HashMap<usize, u64> = HashMap::new();
    let mut encoded = Vec::new();
    for (target, kind) in records {
        let name = NAMES[*target];
        let session = reader.session(&id(name));
        let Some((epoch, stored)) = session.map(|s| (s.epoch, s.last_sequence)) else {
            if let Some(sender) = reader.identity(&id(name)).unwrap() {
                encoded.push(one_shot(&sender, "no session"));
            }
            continue;
        };
        let last = sent.entry(*target).or_insert(stored);
        let body = format!("{name} {}", *last + 1);
        encoded.push(match kind {
            Kind::Next => {
                *last += 1;
                record(name, epoch, *last, &body)
            }
            Kind::Resent => record(name, epoch, *last, &body),
            Kind::Skipping => record(name, epoch, *last + 2, &body),
            Kind::Superseded => record(
                name,
                ConnectionEpoch(epoch.get().saturating_sub(1).max(1)),
                1,
                &body,
            ),
            Kind::OneShot => match reader.identity(&id(name)).unwrap() {
                Some(sender) => one_shot(&sender, &body),
                None => continue,
            },
        });
    }
    encoded
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_history_preserves_the_invariants(entries in entries(60)) {
        run_history(&entries).assert_invariants();
    }
}
