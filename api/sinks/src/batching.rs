//! Selects the messages that a sink sends in one batch.

use std::collections::HashSet;

use roost_actors::sink::Verdict;
use roost_model::routing::RoutedMessage;

/// The search for another sender stops after this many consecutive messages from senders that are already in the batch.
const MAX_LOOKAHEAD: usize = 64;

/// Bisects refused batches to isolate the offending message, for endpoints that accept or refuse a whole batch.
#[derive(Debug)]
pub(crate) struct BatchBisector {
    max_size: usize,
    limit: usize,
}

impl BatchBisector {
    pub(crate) fn new(max_size: usize) -> Self {
        Self {
            max_size,
            limit: max_size,
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn batch<'m, T>(&self, messages: &'m [T]) -> &'m [T] {
        &messages[..messages.len().min(self.limit)]
    }

    /// Adjusts the batch size and returns a verdict per message, or none if the batch must be retried in halves.
    pub(crate) fn record_verdict(&mut self, count: usize, verdict: Verdict) -> Vec<Verdict> {
        match verdict {
            Verdict::Accepted => self.limit = self.limit.saturating_mul(2).min(self.max_size),
            Verdict::Refused(..) if count > 1 => {
                self.limit = count / 2;
                return Vec::new();
            }
            _ => {}
        }
        vec![verdict; count]
    }
}

/// Returns the index of each sender's first message. These can be reordered or fail individually without breaking
/// per-device order.
pub(crate) fn first_of_each_sender(messages: &[RoutedMessage], max_size: usize) -> Vec<usize> {
    let mut seen = HashSet::new();
    let mut indices = Vec::new();
    for (index, message) in messages.iter().enumerate() {
        if indices.len() == max_size
            || indices
                .last()
                .is_some_and(|last| index > last + MAX_LOOKAHEAD)
        {
            break;
        }
        if seen.insert(&message.sender) {
            indices.push(index);
        }
    }
    indices
}

/// Puts each verdict at its index and fills the gaps with [`Verdict::Unsent`].
pub(crate) fn place_verdicts(
    indices: &[usize],
    verdicts: impl IntoIterator<Item = Verdict>,
) -> Vec<Verdict> {
    let mut placed = Vec::new();
    for (index, verdict) in indices.iter().zip(verdicts) {
        placed.resize(*index, Verdict::Unsent);
        placed.push(verdict);
    }
    placed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halving_isolates_the_refused_messages_in_few_requests() {
        let numbers: Vec<u32> = (0..1000).collect();
        let bad = [0, 617, 618];
        let mut bisector = BatchBisector::new(500);
        let mut verdicts = Vec::new();
        let mut requests = 0;
        while verdicts.len() < numbers.len() {
            let batch = bisector.batch(&numbers[verdicts.len()..]);
            let verdict = if batch.iter().any(|number| bad.contains(number)) {
                Verdict::Refused(String::new(), None)
            } else {
                Verdict::Accepted
            };
            verdicts.extend(bisector.record_verdict(batch.len(), verdict));
            requests += 1;
        }
        let refused = numbers
            .iter()
            .zip(verdicts)
            .filter(|(_, verdict)| *verdict != Verdict::Accepted);
        assert_eq!(refused.map(|(number, _)| *number).collect::<Vec<_>>(), bad);
        assert!(requests < 60, "{requests}");
    }
}
