//! Lists the commands by subject in `roost --help`.

use std::fmt::Write as _;

use clap::Command;

/// The title and the commands of each group.
const GROUPS: &[(&str, &[&str])] = &[
    ("Getting started", &["dev", "dashboard", "simulate"]),
    (
        "Devices",
        &["device", "module", "twin", "query", "import", "export"],
    ),
    (
        "Data from devices",
        &[
            "monitor-events",
            "telemetry",
            "fleet",
            "decoder",
            "measurement",
            "report",
            "alarm",
            "files",
            "consumer-group",
            "kafka",
            "lag",
        ],
    ),
    (
        "Controlling devices",
        &["method", "c2d", "job", "configuration", "tunnel", "agent"],
    ),
    ("Routing", &["route", "endpoint", "enrichment"]),
    (
        "Provisioning",
        &["provisioning", "enrollment", "registration"],
    ),
    ("Plain MQTT", &["profile", "retained"]),
    (
        "Signing in",
        &["context", "login", "logout", "whoami", "sas"],
    ),
    (
        "Access control",
        &["policy", "issuer", "role", "user", "ca"],
    ),
    (
        "Operations",
        &[
            "hub", "cluster", "events", "backup", "restore", "rescue", "standby",
        ],
    ),
    ("Running a node", &["node", "config", "pki", "addresses"]),
    ("Help", &["completions", "manual"]),
];

/// Replaces the flat list of commands in the help of `root`.
pub(super) fn group_commands(root: Command) -> Command {
    let header = *root.get_styles().get_header();
    let commands = grouped_list(&root);
    root.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n\
         {header}Commands:{header:#}{commands}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

/// Lets clap align and wrap the commands as one list, and inserts the titles.
///
/// Titles are indented by one space. A program that reads the help therefore finds what earlier releases print: the
/// heading `Commands:`, and below it each name after two spaces.
fn grouped_list(root: &Command) -> String {
    let mut list = Command::new("roost")
        .max_term_width(super::MAX_HELP_WIDTH)
        .help_template("{subcommands}");
    let mut titles = Vec::new();
    for &(title, names) in GROUPS {
        for (index, &name) in names.iter().enumerate() {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            list = list.subcommand(Command::new(name).about(about.cloned().unwrap_or_default()));
            titles.push((index == 0).then_some(title));
        }
    }
    let header = root.get_styles().get_header();
    let mut titles = titles.into_iter();
    let mut text = String::new();
    for line in list.render_help().ansi().to_string().lines() {
        let begins_command = line.starts_with("  ") && !line.starts_with("   ");
        // Writing to a String can't fail.
        if begins_command && let Some(Some(title)) = titles.next() {
            let _ = writeln!(text, "\n {header}{title}{header:#}");
        }
        let _ = writeln!(text, "{line}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command_line;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let root = command_line();
        let mut commands = Vec::from_iter(root.get_subcommands().map(Command::get_name));
        let groups = GROUPS.iter().flat_map(|(_, names)| names.iter().copied());
        let mut grouped = Vec::from_iter(groups);
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn each_title_is_followed_by_its_first_command() {
        let help = command_line().render_help().to_string();
        for (title, names) in GROUPS {
            assert!(
                help.contains(&format!("\n {title}\n  {} ", names[0])),
                "{help}"
            );
        }
        for part in ["\nCommands:\n", "\nOptions:\n", "--version", "Start here:"] {
            assert!(help.contains(part), "{help}");
        }
    }
}
