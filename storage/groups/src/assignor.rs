//! Assignments of partitions: computed for `consumer` groups, and decoded for the display of `classic` ones.

use std::cmp::Reverse;

use roost_model::PartitionId;

use crate::description::Partitions;

/// Spreads all partitions evenly over disjoint `assignments`, and moves as few as possible.
pub(crate) fn balance(mut assignments: Vec<&mut Partitions>, partition_count: u16) {
    // The members that have the most keep the remainder.
    assignments.sort_by_key(|assignment| Reverse(assignment.len()));
    let (total, members) = (usize::from(partition_count), assignments.len());
    let quota = |rank| total / members + usize::from(rank < total % members);
    let mut free: Partitions = (0..partition_count).map(PartitionId).collect();
    for (rank, assignment) in assignments.iter_mut().enumerate() {
        **assignment = assignment.iter().copied().take(quota(rank)).collect();
        assignment.retain(|partition| free.remove(partition));
    }
    let mut free = free.into_iter();
    for (rank, assignment) in assignments.into_iter().enumerate() {
        let missing = quota(rank) - assignment.len();
        assignment.extend(free.by_ref().take(missing));
    }
}

/// Returns the partitions of a `ConsumerProtocolAssignment`, or `None` if the bytes have another layout.
pub(crate) fn decode_assignment(mut bytes: &[u8]) -> Option<Partitions> {
    fn read<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        bytes.split_off(..N)?.try_into().ok()
    }
    let _version = read::<2>(&mut bytes)?;
    let mut partitions = Partitions::new();
    for _topic in 0..i32::from_be_bytes(read(&mut bytes)?) {
        let name_length = u16::from_be_bytes(read(&mut bytes)?);
        bytes = bytes.get(name_length.into()..)?;
        for _ in 0..i32::from_be_bytes(read(&mut bytes)?) {
            let index = i32::from_be_bytes(read(&mut bytes)?);
            partitions.insert(PartitionId(index.try_into().ok()?));
        }
    }
    Some(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_partitions_of_a_new_member_move() {
        let mut assignments = Vec::new();
        for members in 1..=20 {
            let before = assignments.clone();
            assignments.push(Partitions::new());
            balance(assignments.iter_mut().collect(), 16);
            assert!(
                before
                    .iter()
                    .zip(&assignments)
                    .all(|(old, new)| new.is_subset(old))
            );
            assert_eq!(assignments[members - 1].len(), 16 / members);
            assert_eq!(assignments.iter().flatten().count(), 16);
            assert!(assignments.iter().all(|it| it.len() - 16 / members <= 1));
        }
    }

    #[test]
    fn a_truncated_assignment_is_not_decoded() {
        let bytes = b"\0\x03\0\0\0\x01\0\x03hub\0\0\0\x02\0\0\0\x01\0\0\0\x07";
        assert_eq!(
            decode_assignment(bytes),
            Some([1, 7].map(PartitionId).into())
        );
        assert!((0..bytes.len()).all(|end| decode_assignment(&bytes[..end]).is_none()));
    }
}
