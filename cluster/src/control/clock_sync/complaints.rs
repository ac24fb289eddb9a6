//! Names clocks that are off, neither too soon nor too often.

use std::collections::BTreeMap;
use std::time::Duration;

use humantime_serde::re::humantime::format_duration;
use roost_model::NodeId;

/// Milliseconds by which a clock may be off without a word. A leap second does not reach it.
const TOLERATED: u64 = 1_000;
/// From here on it is an error: tokens are refused elsewhere by so much.
const SERIOUS: u64 = 10_000;
/// A clock is named once it has been off for so long, ...
const PATIENCE: Duration = Duration::from_secs(30);
/// ... and again after this.
const AGAIN: Duration = Duration::from_secs(600);

/// The clocks that are off.
#[derive(Debug, Default)]
pub(super) struct Complaints {
    off: BTreeMap<NodeId, Complaint>,
}

#[derive(Debug)]
struct Complaint {
    since: Duration,
    told_at: Option<Duration>,
}

/// A log message about a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    Off,
    RightAgain,
}

// === impl Complaints ===

impl Complaints {
    /// Takes in by how much the clocks of nodes are ahead, and names those for which it is time.
    pub(super) fn look(&mut self, offsets: &BTreeMap<NodeId, i64>, now: Duration) {
        self.off.retain(|node, _| offsets.contains_key(node));
        for (node, offset) in offsets {
            match self.word(*node, *offset, now) {
                Some(Word::Off) => name(*node, *offset),
                Some(Word::RightAgain) => tracing::info!(%node, "the node's clock is right again"),
                None => {}
            }
        }
    }

    fn word(&mut self, node: NodeId, offset: i64, now: Duration) -> Option<Word> {
        if offset.unsigned_abs() <= TOLERATED {
            let over = self.off.remove(&node)?;
            return over.told_at.map(|_| Word::RightAgain);
        }
        let complaint = self.off.entry(node).or_insert(Complaint {
            since: now,
            told_at: None,
        });
        let due = match complaint.told_at {
            None => complaint.since + PATIENCE,
            Some(told) => told + AGAIN,
        };
        (now >= due).then(|| {
            complaint.told_at = Some(now);
            Word::Off
        })
    }
}

fn name(node: NodeId, offset: i64) {
    let by = distance(offset);
    const ADVICE: &str = "nothing is dated by it; look at its NTP";
    match offset.unsigned_abs() > SERIOUS {
        true => tracing::error!("the clock of node {node} is {by} the cluster's time: {ADVICE}"),
        false => tracing::warn!("the clock of node {node} is {by} the cluster's time: {ADVICE}"),
    }
}

/// `2days ahead of`, `3s behind`.
fn distance(offset: i64) -> String {
    let direction = if offset > 0 { "ahead of" } else { "behind" };
    format!("{} {direction}", amount(offset))
}

/// How far that is, without fractions of a second.
pub(crate) fn amount(offset: i64) -> String {
    let seconds = Duration::from_secs(offset.unsigned_abs() / 1000);
    format_duration(seconds).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_named_after_a_while_and_then_every_ten_minutes() {
        let mut complaints = Complaints::default();
        let mut said = |offset, at| complaints.word(NodeId(3), offset, Duration::from_secs(at));
        assert_eq!(said(900, 0), None);
        assert_eq!(said(-172_800_000, 5), None);
        assert_eq!(said(-172_800_000, 34), None);
        assert_eq!(said(-172_800_000, 35), Some(Word::Off));
        assert_eq!(said(-172_800_000, 634), None);
        assert_eq!(said(-172_800_000, 635), Some(Word::Off));
        assert_eq!(said(3, 640), Some(Word::RightAgain));
        assert_eq!(said(3, 641), None);
        // Too short for a word, also when it is over.
        assert_eq!(said(5_000, 700), None);
        assert_eq!(said(0, 710), None);
    }

    #[test]
    fn distances_read_well() {
        assert_eq!(distance(172_800_400), "2days ahead of");
        assert_eq!(distance(-3_020), "3s behind");
    }
}
