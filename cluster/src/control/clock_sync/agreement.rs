//! Derives the cluster time from the voters' clocks.

use std::ops::RangeInclusive;

/// Returns the range of acceptable times, given the number of voters and the available clock readings. Returns `None`
/// without readings from a majority, in which case the time is not adjusted.
///
/// Regardless of the missing readings, a majority of all clocks is at or above the lower bound, and a majority at or
/// below the upper bound. With three readings out of three, both bounds are the median.
pub(super) fn range(voters: usize, mut readings: Vec<i64>) -> Option<RangeInclusive<i64>> {
    readings.sort_unstable();
    let missing = voters.checked_sub(readings.len())?;
    let lower = (voters.checked_sub(1)? / 2).checked_sub(missing)?;
    Some(*readings.get(lower)?..=*readings.get(voters / 2)?)
}

/// Clamps the current time to `range`.
pub(super) fn clamp(current: i64, range: &RangeInclusive<i64>) -> i64 {
    current.clamp(*range.start(), *range.end())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_range_is_the_median_of_three_clocks_or_the_span_of_two() {
        assert_eq!(range(3, vec![900, 0, 5]), Some(5..=5));
        assert_eq!(range(3, vec![900, 0]), Some(0..=900));
        assert_eq!(range(3, vec![5]), None);
        assert_eq!(range(2, vec![900, 0]), Some(0..=900));
        assert_eq!(range(2, vec![5]), None);
        assert_eq!(range(1, vec![5]), Some(5..=5));
        assert_eq!(range(5, vec![1, 2, 3]), Some(1..=3));
        assert_eq!(range(0, vec![]), None);
    }

    /// Generates voters' clocks of which a minority is wrong. Correct clocks read 0.
    fn clocks() -> impl Strategy<Value = (usize, Vec<i64>)> {
        (1usize..8).prop_flat_map(|voters| {
            let wrong = prop::collection::vec(any::<i32>().prop_map(i64::from), (voters - 1) / 2);
            wrong.prop_map(move |mut clocks| {
                clocks.resize(voters, 0);
                (voters, clocks)
            })
        })
    }

    proptest! {
        #[test]
        fn a_minority_of_wrong_clocks_never_changes_cluster_time((voters, clocks) in clocks(), missing in 0usize..8) {
            // Worst case: only correct clocks are missing, and wrong plus missing clocks are still a minority.
            let wrong = clocks.iter().filter(|clock| **clock != 0).count();
            let missing = missing.min((voters - 1) / 2 - wrong);
            let readings = clocks[..voters - missing].to_vec();
            let range = range(voters, readings).unwrap();
            prop_assert_eq!(clamp(0, &range), 0);
        }

        #[test]
        fn cluster_time_moves_only_as_far_as_a_majority_of_clocks(
            readings in prop::collection::vec(-1000i64..1000, 1..8),
            missing in 0usize..8,
            current in -2000i64..2000,
        ) {
            let voters = readings.len() + missing;
            let Some(range) = range(voters, readings.clone()) else {
                prop_assert!(readings.len() * 2 <= voters);
                return Ok(());
            };
            prop_assert!(readings.len() * 2 > voters);
            let moved = clamp(current, &range);
            let beyond = readings.iter().filter(|clock| match moved.cmp(&current) {
                std::cmp::Ordering::Greater => **clock >= moved,
                _ => **clock <= moved,
            });
            prop_assert!(moved == current || beyond.count() * 2 > voters);
        }
    }
}
