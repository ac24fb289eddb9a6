//! The node's scheduling policy.
//!
//! A message passes through four threads on each node. By default Linux lets a thread that wakes up preempt the one
//! that woke it, so on busy cores every message is passed on individually. Under `SCHED_BATCH` (`sched(7)`) the waker
//! first finishes its time slice, and passes on a batch. The policy changes nothing on idle cores, and does not change
//! a thread's share of a busy core.

use std::{fs, io};

use nix::libc;
use roost_cluster::NodeSettings;

/// Applies `node.batch_scheduling`. A refusal by the kernel is only logged.
pub(crate) fn apply(settings: &NodeSettings) {
    if settings.batch_scheduling.unwrap_or(false)
        && let Err(error) = use_batch_policy()
    {
        tracing::warn!(%error, "cannot use the scheduling policy SCHED_BATCH; set node.batch_scheduling = false");
    }
}

/// Puts the threads of this process under `SCHED_BATCH`; later threads inherit it. A policy that the operator has chosen,
/// as with `chrt`, stays.
fn use_batch_policy() -> io::Result<()> {
    for entry in fs::read_dir("/proc/self/task")? {
        let name = entry?.file_name();
        let thread = name.to_string_lossy().parse().map_err(io::Error::other)?;
        match set_batch_policy(thread) {
            // The thread has already exited.
            Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
            result => result?,
        }
    }
    Ok(())
}

#[expect(unsafe_code, reason = "neither rustix nor nix wraps these calls")]
fn set_batch_policy(thread: libc::pid_t) -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: both calls take any number as a thread's id. The second one only reads `parameters`, which outlives it.
    let result = unsafe {
        match libc::sched_getscheduler(thread) {
            libc::SCHED_OTHER => {
                libc::sched_setscheduler(thread, libc::SCHED_BATCH, &raw const parameters)
            }
            policy => policy,
        }
    };
    match result {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
