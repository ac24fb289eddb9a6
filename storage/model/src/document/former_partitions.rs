//! The partitions that a hub had before it was restored with a higher partition count.

use std::collections::BTreeMap;
use std::ops::Range;

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::id::{DeviceId, PartitionId};
use crate::limits::MAX_PARTITIONS;
use crate::partition_hash::{overlapping, partition_of};
use crate::sequence::SequenceNumber;

/// Locates a device's earlier events, which stay in their partition when the device moves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct FormerPartitions {
    /// For each earlier number of partitions, oldest first: where each stream ended when the number changed.
    ends: Vec<Vec<SequenceNumber>>,
}

impl FormerPartitions {
    /// Records a change of the partition count. `ends` has the end of each old partition's event stream.
    pub fn push(&mut self, ends: Vec<SequenceNumber>) {
        self.ends.push(ends);
    }

    /// Returns the other partitions that can hold events of the devices now in `partition`, each with the end of those
    /// events. `count` is the current number of partitions.
    pub fn sources_of(
        &self,
        partition: PartitionId,
        count: u16,
    ) -> BTreeMap<PartitionId, SequenceNumber> {
        let mut sources = BTreeMap::new();
        for ends in self
            .ends
            .iter()
            .filter(|ends| (1..usize::from(count)).contains(&ends.len()))
        {
            let others =
                overlapping(partition, count, ends.len() as u16).filter(|it| *it != partition);
            sources.extend(others.map(|it| (it, ends[usize::from(it.get())])));
        }
        sources
    }

    /// Returns the ranges that can hold a device's events, newest first. `count` is the current number of partitions.
    /// The first range is in the device's current partition and has no upper bound.
    pub fn ranges_of(
        &self,
        device: &DeviceId,
        count: u16,
    ) -> Vec<(PartitionId, Range<SequenceNumber>)> {
        let mut ranges = Vec::new();
        let mut partition = partition_of(device, count);
        let mut end = SequenceNumber(u64::MAX);
        let is_former = |ends: &&Vec<SequenceNumber>| (1..usize::from(count)).contains(&ends.len());
        for ends in self.ends.iter().rev().filter(is_former) {
            let former = partition_of(device, ends.len() as u16);
            if former != partition {
                let start = ends.get(usize::from(partition.get())).copied();
                ranges.push((partition, start.unwrap_or(SequenceNumber::FIRST)..end));
                partition = former;
                end = ends[usize::from(former.get())];
            }
        }
        ranges.push((partition, SequenceNumber::FIRST..end));
        ranges
    }
}

impl Document for FormerPartitions {
    const KIND: DocumentKind = DocumentKind::FormerPartitions;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        let mut previous = 0;
        for count in self.ends.iter().map(Vec::len) {
            if count <= previous || count >= usize::from(MAX_PARTITIONS) {
                return Err(InvalidDocument::Content(format!(
                    "partition counts must be increasing and less than {MAX_PARTITIONS}"
                )));
            }
            previous = count;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_event_of_a_device_is_in_exactly_one_range() {
        let mut former = FormerPartitions::default();
        former.push(vec![SequenceNumber(10); 4]);
        former.push(vec![SequenceNumber(20); 5]);
        former.validate().unwrap();
        for number in 0..200 {
            let device: DeviceId = format!("device-{number}").parse().unwrap();
            let ranges = former.ranges_of(&device, 6);
            let sources = former.sources_of(ranges[0].0, 6);
            let mut others = ranges.iter().filter(|it| it.0 != ranges[0].0);
            assert!(others.all(|(partition, range)| sources[partition] >= range.end));
            for (sequence, count) in [(9, 4), (10, 5), (19, 5), (20, 6)] {
                let found = ranges.iter().filter(|(partition, range)| {
                    *partition == partition_of(&device, count)
                        && range.contains(&SequenceNumber(sequence))
                });
                assert_eq!(found.count(), 1, "{ranges:?}");
            }
        }
        former.push(Vec::new());
        assert!(former.validate().is_err());
    }
}
