//! How many messages a sink sends at once.

use std::collections::HashSet;

use roost_actors::sink::Verdict;
use roost_model::routing::RoutedMessage;

/// The search for a further sender ends after so many messages of known ones.
const MAX_LOOKAHEAD: usize = 64;

/// For endpoints that take or refuse a batch as a whole: it is halved until the message at fault is alone.
#[derive(Debug)]
pub(crate) struct Halving {
    most: usize,
    limit: usize,
}

impl Halving {
    pub(crate) fn new(most: usize) -> Self {
        Self { most, limit: most }
    }

    pub(crate) fn batch<'m, T>(&self, messages: &'m [T]) -> &'m [T] {
        &messages[..messages.len().min(self.limit)]
    }

    /// The verdicts for a batch of `count` that has got this one as a whole.
    pub(crate) fn settle(&mut self, count: usize, verdict: Verdict) -> Vec<Verdict> {
        match verdict {
            Verdict::Accepted => self.limit = self.limit.saturating_mul(2).min(self.most),
            Verdict::Refused(_) if count > 1 => {
                self.limit = count / 2;
                return Vec::new();
            }
            _ => {}
        }
        vec![verdict; count]
    }
}

/// The places of each sender's first message. These may overtake each other, or fail one by one, without harm to the
/// order of any device.
pub(crate) fn first_of_each_sender(messages: &[RoutedMessage], most: usize) -> Vec<usize> {
    let (mut seen, mut places) = (HashSet::new(), Vec::new());
    for (place, message) in messages.iter().enumerate() {
        if places.len() == most
            || places
                .last()
                .is_some_and(|last| place > last + MAX_LOOKAHEAD)
        {
            break;
        }
        if seen.insert(&message.sender) {
            places.push(place);
        }
    }
    places
}

/// Puts each verdict at its place, with [`Verdict::Unsent`] between.
pub(crate) fn spread(
    places: &[usize],
    verdicts: impl IntoIterator<Item = Verdict>,
) -> Vec<Verdict> {
    let mut all = Vec::new();
    for (place, verdict) in places.iter().zip(verdicts) {
        all.resize(*place, Verdict::Unsent);
        all.push(verdict);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halving_isolates_the_refused_messages_in_few_requests() {
        let (numbers, bad): (Vec<u32>, _) = ((0..1000).collect(), [0, 617, 618]);
        let (mut halving, mut verdicts, mut requests) = (Halving::new(500), Vec::new(), 0);
        while verdicts.len() < numbers.len() {
            let batch = halving.batch(&numbers[verdicts.len()..]);
            let verdict = match batch.iter().any(|number| bad.contains(number)) {
                true => Verdict::Refused(String::new()),
                false => Verdict::Accepted,
            };
            verdicts.extend(halving.settle(batch.len(), verdict));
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
