//! The command line, and its supporting modules: the hub's HTTPS client, transfers, certificates, `roost dev`.

mod cli;
mod dev;
mod fetch_backup;
mod follow_backup;
mod pki;
mod point_in_time;
mod service;
mod simulate;
mod style;
mod time;
mod transfer;

use std::process::ExitCode;

pub use roost::daemon::memory::{AllocatorTotals, report_jemalloc};

/// Runs the command given on the command line, and prints its error if it fails.
pub fn run() -> ExitCode {
    // Must precede the first TLS configuration. Fails only if a provider is already installed.
    let _ = roost_model::x509::tls_provider().install_default();
    match cli::Cli::from_arguments().execute() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            roost::output::print_error(&error);
            ExitCode::FAILURE
        }
    }
}
