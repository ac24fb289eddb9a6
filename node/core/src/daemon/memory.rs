//! Gauges of the node's memory: its buffers and caches, and the totals of its allocators.
//!
//! The optimized build has two allocators. Rust code uses jemalloc, whose symbols are prefixed, so RocksDB still uses
//! the C library's. In the development build, the C library's allocator serves both.

use std::sync::OnceLock;
use std::time::Duration;

use metrics::{Unit, describe_gauge, gauge};
use roost_model::memory::Buffer;

const BUFFERS: &str = "roost_memory_buffer_bytes";
const ALLOCATED: &str = "roost_memory_allocated_bytes";
const RESIDENT: &str = "roost_memory_allocator_resident_bytes";

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

static JEMALLOC: OnceLock<fn() -> Option<AllocatorTotals>> = OnceLock::new();

/// The memory of one allocator, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct AllocatorTotals {
    /// The allocations that have not been freed.
    pub allocated: usize,
    /// An upper bound of the allocator's pages in RAM, including free space that it has not returned to the kernel.
    pub resident: usize,
}

/// Adds jemalloc to the gauges. Only the first call has an effect.
pub fn report_jemalloc(totals: fn() -> Option<AllocatorTotals>) {
    JEMALLOC.get_or_init(|| totals);
}

/// Registers the units and descriptions of the metrics.
pub(crate) fn describe() {
    describe_gauge!(BUFFERS, Unit::Bytes, "size of a buffer or cache");
    describe_gauge!(
        ALLOCATED,
        Unit::Bytes,
        "allocations that have not been freed, including the buffers and caches"
    );
    describe_gauge!(
        RESIDENT,
        Unit::Bytes,
        "upper bound of an allocator's memory in RAM, including its free space"
    );
}

/// Updates the gauges periodically. A scrape does not update them: measuring takes the locks of the databases and the
/// allocators, which must not delay the health checks of the same listener.
pub(crate) async fn sample_periodically() {
    while tokio::task::spawn_blocking(sample).await.is_ok() {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

fn sample() {
    // Measure everything before setting any gauge, so that a scrape rarely mixes two samples.
    let buffers = Buffer::ALL.map(|buffer| (buffer.label(), buffer.bytes()));
    let allocators = [
        ("system", Some(system_totals())),
        ("jemalloc", JEMALLOC.get().and_then(|totals| totals())),
    ];
    for (buffer, bytes) in buffers {
        gauge!(BUFFERS, "buffer" => buffer).set(bytes as f64);
    }
    for (allocator, totals) in allocators {
        if let Some(totals) = totals {
            gauge!(ALLOCATED, "allocator" => allocator).set(totals.allocated as f64);
            gauge!(RESIDENT, "allocator" => allocator).set(totals.resident as f64);
        }
    }
}

/// Returns the totals of the C library's allocator, over all of its arenas (mallinfo2(3)).
#[expect(unsafe_code, reason = "neither rustix nor nix wraps this call")]
fn system_totals() -> AllocatorTotals {
    // SAFETY: the call takes no arguments, and locks each arena while it reads it.
    let info = unsafe { nix::libc::mallinfo2() };
    // Large allocations have their own mappings (`hblkhd`), outside of the arenas.
    AllocatorTotals {
        allocated: info.uordblks + info.hblkhd,
        resident: info.arena + info.hblkhd,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_allocator_counts_a_large_allocation() {
        let block = std::hint::black_box(Vec::<u8>::with_capacity(256 << 20));
        let totals = system_totals();
        assert!(totals.allocated >= block.capacity(), "{totals:?}");
        assert!(totals.resident >= totals.allocated, "{totals:?}");
    }

    #[test]
    fn the_reference_page_describes_every_buffer() {
        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/metrics.md"
        );
        let page = std::fs::read_to_string(page).unwrap();
        for label in Buffer::ALL.map(Buffer::label) {
            assert!(page.contains(&format!("`{label}`")), "{label}");
        }
    }
}
