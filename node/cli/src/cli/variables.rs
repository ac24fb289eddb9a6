//! Settles conflicts between a context and the other options and variables that select a hub.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use super::input::warn;

/// Returns the ids of the options whose environment variables must be ignored: an option takes precedence over a
/// variable, and `ROOST_CONNECTION_STRING` and `ROOST_DATA` over `ROOST_CONTEXT`.
pub(super) fn overridden(mut matches: &ArgMatches) -> &'static [&'static str] {
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    let source = |name: &str| {
        let mut values = matches.try_get_raw(name).ok()??;
        let is_set = values.any(|value| !value.is_empty());
        matches.value_source(name).filter(|_| is_set)
    };
    match (
        source("context"),
        source("connection_string"),
        source("data"),
    ) {
        (None, ..) => &[],
        (Some(ValueSource::CommandLine), ..) => &["connection_string", "ca", "data"],
        (_, Some(ValueSource::CommandLine), _) | (.., Some(ValueSource::CommandLine)) => {
            &["context"]
        }
        (_, Some(_), _) => {
            warn("ROOST_CONNECTION_STRING selects the hub, not ROOST_CONTEXT; unset one of them");
            &["context"]
        }
        (.., Some(ValueSource::EnvVariable)) => {
            warn("ROOST_DATA selects the hub, not ROOST_CONTEXT; unset one of them");
            &["context"]
        }
        _ => &[],
    }
}

/// Makes the options with these `ids` ignore their variables, in `command` and its descendants.
pub(super) fn ignore(command: Command, ids: &[&str]) -> Command {
    let command = command.mut_args(|option| {
        if ids.contains(&option.get_id().as_str()) {
            option.env(None)
        } else {
            option
        }
    });
    command.mut_subcommands(|subcommand| ignore(subcommand, ids))
}
