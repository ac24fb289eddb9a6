//! Chooses the sizes of the parts of a multipart upload.
//!
//! S3 and Google allow 10,000 parts of 5 MiB to 5 GiB, and Azure 50,000 blocks of up to 4,000 MiB. Some stores require
//! equal parts. Each part is held in memory.

const MIN_PART_BYTES: u64 = 8 << 20;
const MAX_PART_BYTES: u64 = 4000 << 20;
/// An object of the expected size has at most this many parts.
const EXPECTED_PARTS: u64 = 8000;
/// Beyond the expected size, the part size doubles after this many parts.
const PARTS_PER_DOUBLING: u64 = 250;

/// The sizes of an upload's parts. An object that is smaller than the first part takes one request.
#[derive(Debug, Clone, Copy)]
pub(super) enum PartSizes {
    /// Always 8 MiB.
    Fixed,
    /// Equal parts for an object of up to this many bytes, and growing parts if it turns out to be larger.
    Expecting(u64),
}

impl PartSizes {
    /// Returns the size of the part that follows `earlier_parts`.
    pub(super) fn after(self, earlier_parts: u64) -> usize {
        let Self::Expecting(bytes) = self else {
            return MIN_PART_BYTES as usize;
        };
        let first =
            (bytes.div_ceil(EXPECTED_PARTS << 20) << 20).clamp(MIN_PART_BYTES, MAX_PART_BYTES);
        let doublings = (earlier_parts + 1)
            .saturating_sub(EXPECTED_PARTS)
            .div_ceil(PARTS_PER_DOUBLING);
        (first << doublings.min(16)).min(MAX_PART_BYTES) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capacity(sizes: PartSizes, parts: u64) -> u64 {
        (0..parts).map(|part| sizes.after(part) as u64).sum()
    }

    #[test]
    fn an_object_of_the_expected_size_fits_in_equal_parts() {
        for (gibibytes, part_mebibytes) in [(0, 8), (62, 8), (80, 11), (1024, 132)] {
            let sizes = PartSizes::Expecting(gibibytes << 30);
            assert_eq!(sizes.after(0), part_mebibytes << 20);
            assert_eq!(sizes.after(EXPECTED_PARTS - 1), sizes.after(0));
            assert!(capacity(sizes, EXPECTED_PARTS) >= gibibytes << 30);
        }
    }

    #[test]
    fn an_unexpectedly_large_object_fits_in_ten_thousand_parts() {
        assert!(capacity(PartSizes::Expecting(0), 10_000) > 1 << 40);
        assert_eq!(PartSizes::Expecting(u64::MAX).after(49_999), 4000 << 20);
    }

    #[test]
    fn the_parts_of_a_routed_file_never_grow() {
        assert_eq!(capacity(PartSizes::Fixed, 10_000), 10_000 * MIN_PART_BYTES);
    }
}
