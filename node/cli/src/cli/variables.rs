//! Settles conflicts between the options and variables that select a hub.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use crate::service::is_for_another_hub;

/// Returns the ids of the options whose environment variables must be ignored: an option takes precedence over a
/// variable.
pub(super) fn overridden(matches: &ArgMatches) -> &'static [&'static str] {
    let matches = innermost(matches);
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
        _ => &[],
    }
}

/// Fails if `--data` names a development cluster, and `ROOST_CONNECTION_STRING` a hub outside it.
pub(super) fn check_folder(matches: &ArgMatches) -> Result<(), clap::Error> {
    let matches = innermost(matches);
    if let Ok(Some(data)) = matches.try_get_one::<PathBuf>("data")
        && let Ok(Some(key)) = matches.try_get_one::<String>("connection_string")
        && matches.value_source("data") == Some(ValueSource::CommandLine)
        && matches.value_source("connection_string") == Some(ValueSource::EnvVariable)
        && is_for_another_hub(key, data)
    {
        let text =
            "ROOST_CONNECTION_STRING is for another hub than --data: unset it, or omit --data\n";
        return Err(clap::Error::raw(ErrorKind::ArgumentConflict, text));
    }
    Ok(())
}

fn innermost(matches: &ArgMatches) -> &ArgMatches {
    matches
        .subcommand()
        .map_or(matches, |(_, inner)| innermost(inner))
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
