//! A summary of the sessions that one node holds in one partition.
//!
//! The node and every replica keep one up to date, so they can find their differences without listing sessions. A
//! session is one bit in a block of 64 consecutive epochs. Blocks are spread over 1,024 buckets, and a bucket's digest
//! is the XOR of its sessions' hashes. Nodes exchange digests, so neither these numbers nor the hash may change.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use roost_model::ConnectionEpoch;

const BLOCK_EPOCHS: u64 = u64::BITS as u64;
const BUCKETS: u64 = 1024;

/// A group of sessions that share a digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct SessionBucket(u16);

/// A bitmap of 64 consecutive epochs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct EpochBlock {
    number: u64,
    bits: u64,
}

/// A set of epochs, stored as bitmaps.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EpochSet(BTreeMap<(SessionBucket, u64), u64>);

/// The digest of each bucket that is not empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct BucketDigests(BTreeMap<SessionBucket, u64>);

/// The epochs of a node's sessions, and the last change of desired properties in each.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SessionSummary {
    epochs: EpochSet,
    epoch_digests: BucketDigests,
    desired_versions: BTreeMap<ConnectionEpoch, u64>,
    desired_digests: BucketDigests,
}

impl SessionBucket {
    /// Returns the bucket of a session.
    pub fn of(epoch: ConnectionEpoch) -> Self {
        EpochBlock::of(epoch).key().0
    }
}

impl EpochBlock {
    fn of(epoch: ConnectionEpoch) -> Self {
        Self {
            number: epoch.get() / BLOCK_EPOCHS,
            bits: 1 << (epoch.get() % BLOCK_EPOCHS),
        }
    }

    fn key(self) -> (SessionBucket, u64) {
        (SessionBucket((self.number % BUCKETS) as u16), self.number)
    }

    /// Returns the epochs that are not in `set`, or `None` if there are none.
    pub fn without(self, set: &EpochSet) -> Option<Self> {
        let bits = self.bits & !set.0.get(&self.key()).copied().unwrap_or(0);
        (bits != 0).then_some(Self { bits, ..self })
    }

    /// Returns whether the block holds `epoch` or an older one.
    pub fn has_any_up_to(self, epoch: ConnectionEpoch) -> bool {
        let oldest = (self.number, u64::from(self.bits.trailing_zeros()));
        oldest <= (epoch.get() / BLOCK_EPOCHS, epoch.get() % BLOCK_EPOCHS)
    }
}

impl EpochSet {
    /// Returns `true` if the set holds no epoch.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the set holds `epoch`.
    pub fn contains(&self, epoch: ConnectionEpoch) -> bool {
        EpochBlock::of(epoch).without(self).is_none()
    }

    /// Adds an epoch.
    pub fn insert(&mut self, epoch: ConnectionEpoch) {
        self.extend([EpochBlock::of(epoch)]);
    }

    fn remove(&mut self, epoch: ConnectionEpoch) {
        let block = EpochBlock::of(epoch);
        if let Some(bits) = self.0.get_mut(&block.key()) {
            *bits &= !block.bits;
            if *bits == 0 {
                self.0.remove(&block.key());
            }
        }
    }

    /// Iterates over the blocks of `buckets`, without visiting any other.
    pub fn blocks_in(
        &self,
        buckets: impl IntoIterator<Item = SessionBucket>,
    ) -> impl Iterator<Item = EpochBlock> {
        buckets
            .into_iter()
            .flat_map(move |bucket| self.0.range((bucket, 0)..=(bucket, u64::MAX)))
            .map(|(&(_, number), &bits)| EpochBlock { number, bits })
    }
}

impl Extend<EpochBlock> for EpochSet {
    fn extend<I: IntoIterator<Item = EpochBlock>>(&mut self, blocks: I) {
        for block in blocks {
            *self.0.entry(block.key()).or_default() |= block.bits;
        }
    }
}

impl BucketDigests {
    /// Iterates over the buckets that are not empty.
    pub fn buckets(&self) -> impl Iterator<Item = SessionBucket> {
        self.0.keys().copied()
    }

    /// Returns the buckets whose digests differ, including those that only one side has.
    pub fn differing(&self, other: &Self) -> BTreeSet<SessionBucket> {
        self.buckets()
            .chain(other.buckets())
            .filter(|bucket| self.0.get(bucket) != other.0.get(bucket))
            .collect()
    }

    /// Adds a session's value to its bucket, or removes it if it was added before.
    fn toggle(&mut self, epoch: ConnectionEpoch, value: u64) {
        let bucket = SessionBucket::of(epoch);
        let digest = self.0.entry(bucket).or_default();
        *digest ^= mix(mix(epoch.get()) ^ value);
        if *digest == 0 {
            self.0.remove(&bucket);
        }
    }
}

impl SessionSummary {
    /// Adds a session.
    pub fn insert(&mut self, epoch: ConnectionEpoch) {
        if !self.epochs.contains(epoch) {
            self.epochs.insert(epoch);
            self.epoch_digests.toggle(epoch, 0);
        }
    }

    /// Removes a session, if it is present.
    pub fn remove(&mut self, epoch: ConnectionEpoch) {
        if self.epochs.contains(epoch) {
            self.epochs.remove(epoch);
            self.epoch_digests.toggle(epoch, 0);
        }
        if let Some(version) = self.desired_versions.remove(&epoch) {
            self.desired_digests.toggle(epoch, version);
        }
    }

    /// Records the last change of desired properties that must be sent to a session (at a replica), or that was
    /// forwarded to it (at its node). Does nothing if the session is not present.
    pub fn set_desired_version(&mut self, epoch: ConnectionEpoch, version: u64) {
        if !self.epochs.contains(epoch) {
            return;
        }
        if let Some(previous) = self.desired_versions.insert(epoch, version) {
            self.desired_digests.toggle(epoch, previous);
        }
        self.desired_digests.toggle(epoch, version);
    }

    /// Returns the epochs of the sessions.
    pub fn epochs(&self) -> &EpochSet {
        &self.epochs
    }

    /// Returns the digests of the epochs.
    pub fn epoch_digests(&self) -> &BucketDigests {
        &self.epoch_digests
    }

    /// Returns the digests of the versions that [`SessionSummary::set_desired_version`] has recorded.
    pub fn desired_digests(&self) -> &BucketDigests {
        &self.desired_digests
    }
}

/// Hashes a number with one step of SplitMix64.
fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(count: u64) -> SessionSummary {
        let mut summary = SessionSummary::default();
        (1..=count).for_each(|epoch| summary.insert(ConnectionEpoch(epoch)));
        summary
    }

    #[test]
    fn one_ended_session_is_found_in_two_blocks_among_a_hundred_thousand() {
        let ended = ConnectionEpoch(700);
        let edge = summary(100_000);
        let mut leader = summary(100_000);
        leader.remove(ended);
        assert_eq!(edge.epoch_digests().buckets().count(), 1024);
        let differing = edge.epoch_digests().differing(leader.epoch_digests());
        let sent = Vec::from_iter(edge.epochs().blocks_in(differing));
        assert_eq!(sent.len(), 2);
        let unknown = sent
            .iter()
            .filter_map(|block| block.without(leader.epochs()));
        assert_eq!(Vec::from_iter(unknown), [EpochBlock::of(ended)]);
        assert!(EpochBlock::of(ended).has_any_up_to(ended));
        assert!(!EpochBlock::of(ended).has_any_up_to(ConnectionEpoch(699)));
    }

    #[test]
    fn desired_digests_differ_until_the_last_change_is_forwarded() {
        let epoch = ConnectionEpoch(70);
        let mut edge = summary(200);
        let mut leader = summary(200);
        leader.set_desired_version(epoch, 3);
        for version in [2, 3] {
            let differing = edge.desired_digests().differing(leader.desired_digests());
            assert_eq!(differing, BTreeSet::from([SessionBucket::of(epoch)]));
            edge.set_desired_version(epoch, version);
        }
        assert_eq!(edge, leader);
    }

    #[test]
    fn an_ended_session_leaves_nothing_behind() {
        let epoch = ConnectionEpoch(1);
        let mut summary = summary(1);
        summary.set_desired_version(epoch, 2);
        summary.remove(epoch);
        summary.set_desired_version(epoch, 3);
        assert_eq!(summary, SessionSummary::default());
    }

    #[test]
    fn the_hash_does_not_change() {
        assert_eq!(mix(0), 0xe220_a839_7b1d_cdaf);
    }
}
