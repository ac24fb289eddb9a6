//! Checks that pending feedback records are contiguous, and that batches are not empty.

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::{FEEDBACK, feedback};

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let row = reader.row();
    let (from, to) = feedback::batches();
    let rows: Vec<_> =
        reader.read(|rows, _| rows.scan_from(FEEDBACK, &[]).collect::<Result<Vec<_>, _>>())?;
    let mut next = row.feedback_begin;
    for (suffix, value) in rows {
        let number = feedback::number_of(&suffix)?;
        if (from.as_slice()..to.as_slice()).contains(&&*suffix) {
            let batch = feedback::decode_batch(&value)?;
            findings.require(
                !batch.records.is_empty() && number < row.feedback_begin,
                "a feedback batch is not empty and precedes the pending records",
                || format!("{number}: {batch:?}"),
            );
            continue;
        }
        feedback::decode_record(&value)?;
        findings.require(number == next, "pending feedback has no gaps", || {
            format!("{number} at {next}")
        });
        next = number + 1;
    }
    findings.require(next == row.feedback_next, "feedback is counted", || {
        format!("{next} of {}", row.feedback_next)
    });
    Ok(())
}
