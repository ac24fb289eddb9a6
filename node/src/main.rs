//! The `roost` binary: a node of a hub, a development cluster, and the commands of its operator.

#[cfg(feature = "jemalloc")]
mod jemalloc;

use std::process::ExitCode;

/// How this binary was built. `scripts/build-dist.sh` sets the variable.
const BUILD_PROFILE: &str = match option_env!("ROOST_BUILD_PROFILE") {
    _ if cfg!(debug_assertions) => "development",
    Some(profile) => profile,
    None => "optimized",
};

fn main() -> ExitCode {
    // For the benchmarks. `--version` cannot include it, because scripts take its last word for the version.
    if std::env::args_os().skip(1).eq(["--build-profile"]) {
        println!("{BUILD_PROFILE}");
        return ExitCode::SUCCESS;
    }
    #[cfg(feature = "jemalloc")]
    roost_cli::report_jemalloc(jemalloc::totals);
    roost_cli::run()
}
