//! The `roost` binary: a node of a hub, a development cluster, and the commands of its operator.
//!
//! `client` is the command line, and starts the processes in `daemon`, which never imports it. Both use the other modules.

mod backup;
mod client;
mod clock;
mod daemon;
mod files;
mod output;
mod policies;
#[cfg(test)]
mod released_tests;
mod settings;
mod signals;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    // Before anything may make a TLS configuration. It fails only when done twice.
    let _ = rustls::crypto::ring::default_provider().install_default();
    match client::cli::Cli::from_arguments().execute() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::print_error(&error);
            ExitCode::FAILURE
        }
    }
}
