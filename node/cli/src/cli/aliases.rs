//! Adds aliases, so that a name that works in one command works in all of them.

use clap::{Arg, Command};

/// The aliases of subcommands, by name.
const COMMANDS: &[(&str, &str)] = &[("list", "ls"), ("delete", "rm"), ("remove", "rm")];

/// The aliases of options, by name. If two options of a command qualify for an alias, the first one here gets it.
const OPTIONS: &[(&str, &str)] = &[
    ("condition", "where"),
    ("top", "limit"),
    ("max", "limit"),
    ("count", "limit"),
    ("last", "limit"),
    ("since", "from"),
    ("from", "since"),
    ("lifetime", "ttl"),
    ("expires-in", "ttl"),
    ("exclude-keys", "no-keys"),
    ("rights", "permissions"),
];

/// Adds the aliases to `command` and its descendants, wherever they hide no other name or value.
pub(super) fn add(mut command: Command) -> Command {
    for &(name, alias) in OPTIONS {
        // `--from` is a hub in `roost standby create`, and a sender in `roost endpoint`.
        let has_other_meaning = name == "from"
            && ["from-via", "to-tag"]
                .iter()
                .any(|it| has_option(&command, it));
        if has_option(&command, name) && !has_option(&command, alias) && !has_other_meaning {
            command = command.mut_args(|option| {
                if option.get_long() == Some(name) {
                    option.visible_alias(alias)
                } else {
                    option
                }
            });
        }
    }
    // In `roost tunnel ls`, for example, `ls` is a device.
    let takes_value = command.get_positionals().next().is_some();
    command.mut_subcommands(|subcommand| {
        let found = COMMANDS
            .iter()
            .find(|(name, _)| *name == subcommand.get_name());
        match found {
            Some(&(_, alias)) if !takes_value => add(subcommand.visible_alias(alias)),
            _ => add(subcommand),
        }
    })
}

fn has_option(command: &Command, name: &str) -> bool {
    let aliases = command.get_arguments().filter_map(Arg::get_all_aliases);
    let names = command.get_arguments().filter_map(Arg::get_long);
    names.chain(aliases.flatten()).any(|known| known == name)
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use crate::cli::{Cli, command_line};

    fn parsed(line: &str) -> String {
        let words = std::iter::once("roost").chain(line.split(' '));
        let matches = command_line().try_get_matches_from(words).unwrap();
        format!("{:?}", Cli::from_arg_matches(&matches).unwrap())
    }

    #[test]
    fn an_alias_means_the_same_as_the_released_name() {
        for (alias, released) in [
            ("device ls --limit 5", "device list --top 5"),
            ("alarm rule rm a", "alarm rule delete a"),
            ("backup slot ls", "backup slot list"),
            ("route test --where true", "route test --condition true"),
            ("query q --limit 5", "query q --max 5"),
            ("events --limit 5", "events --last 5"),
            ("monitor-events --limit 5", "monitor-events --count 5"),
            ("events --from 2026-05-01", "events --since 2026-05-01"),
            (
                "endpoint replay e --since 2m",
                "endpoint replay e --from 2m",
            ),
            ("export f --no-keys", "export f --exclude-keys"),
        ] {
            assert_eq!(parsed(alias), parsed(released));
        }
    }

    #[test]
    fn an_alias_hides_no_value_and_no_option() {
        assert!(parsed("backup ls").contains("\"ls\""));
        assert!(parsed("device show ls").contains("ls"));
        assert_ne!(
            parsed("monitor-events --from 2026-05-01"),
            parsed("monitor-events --since 2026-05-01")
        );
    }
}
