//! The `roost` binary: a node of a hub, a development cluster, and the commands of its operator.

#[cfg(feature = "jemalloc")]
mod jemalloc;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(feature = "jemalloc")]
    roost_cli::report_jemalloc(jemalloc::totals);
    roost_cli::run()
}
