//! The `roost` binary: a node of a hub, a development cluster, and the commands of its operator.

mod backup;
mod cli;
mod clock;
mod config;
mod dev;
mod files;
mod instance;
mod keeper;
mod output;
mod owner_socket;
mod pki;
mod policies;
#[cfg(test)]
mod released_tests;
mod run;
mod service;
mod settings;
mod signals;
mod simulate;
mod stop_timeouts;
mod telemetry;
mod transfer;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    // Before anything may make a TLS configuration. It fails only when done twice.
    let _ = rustls::crypto::ring::default_provider().install_default();
    match cli::Cli::from_arguments().execute() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::print_error(&error);
            ExitCode::FAILURE
        }
    }
}
