//! Checks the conditions on twins in the options of any command.

use clap::Command;
use roost_http::AmbiguousQuery;
use roost_model::query::{QueryText, Source};

/// Makes `--where` refuse an ambiguous condition, in `command` and its descendants.
pub(super) fn refuse_ambiguous(command: Command) -> Command {
    let command = command.mut_args(|option| match option.get_long() {
        Some("where") => option.value_parser(parse),
        _ => option,
    });
    command.mut_subcommands(refuse_ambiguous)
}

fn parse(text: &str) -> Result<String, AmbiguousQuery> {
    AmbiguousQuery::check(QueryText::Condition(text, Source::Devices))?;
    Ok(text.to_owned())
}
