//! The allocator of the optimized build, and its statistics.

use std::ffi::CStr;
use std::ptr;

use roost_cli::AllocatorTotals;
use tikv_jemalloc_sys::mallctl;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Returns the current totals, or `None` if jemalloc was built without statistics.
pub(crate) fn totals() -> Option<AllocatorTotals> {
    refresh()?;
    Some(AllocatorTotals {
        allocated: read(c"stats.allocated")?,
        resident: read(c"stats.resident")?,
    })
}

/// Updates the statistics, which jemalloc caches until `epoch` is written.
#[expect(unsafe_code, reason = "jemalloc has only a C interface")]
fn refresh() -> Option<()> {
    let mut epoch = 1_u64;
    // SAFETY: the name is null-terminated, and the new value is a live `u64` of the given length.
    let status = unsafe {
        mallctl(
            c"epoch".as_ptr(),
            ptr::null_mut(),
            ptr::null_mut(),
            (&raw mut epoch).cast(),
            size_of::<u64>(),
        )
    };
    (status == 0).then_some(())
}

/// Reads a statistic of type `size_t`.
#[expect(unsafe_code, reason = "jemalloc has only a C interface")]
fn read(name: &CStr) -> Option<usize> {
    let mut value = 0_usize;
    let mut length = size_of::<usize>();
    // SAFETY: the name is null-terminated, and jemalloc writes at most `length` bytes to `value`.
    let status = unsafe {
        mallctl(
            name.as_ptr(),
            (&raw mut value).cast(),
            &raw mut length,
            ptr::null_mut(),
            0,
        )
    };
    (status == 0).then_some(value)
}
