//! The page of commands: the output of `--help` for each of them.

use std::fmt::Write as _;

use super::roost;

pub(super) fn page() -> String {
    let hub_options = section(&help(&["device", "list"]), "Hub:").unwrap();
    let mut page = String::from("# Commands\n\n`roost COMMAND --help` prints the same.\n\n");
    page.push_str("| command | purpose |\n|---|---|\n");
    let names = subcommands(&help(&[]));
    assert!(
        names.len() > 20,
        "the help has an unexpected format: {names:?}"
    );
    for name in &names {
        let help = help(&[name]);
        let purpose = Vec::from_iter(help.lines().take_while(|line| !line.is_empty())).join(" ");
        writeln!(page, "| [`{name}`](#roost-{name}) | {purpose} |").unwrap();
    }
    page.push_str(
        "\n## Hub options\n\nCommands that are marked `[hub options]` below take these:\n\n",
    );
    writeln!(page, "```text\n{hub_options}\n```").unwrap();
    for name in &names {
        describe(&[name], &hub_options, &mut page);
    }
    page
}

fn describe(arguments: &[&str], hub_options: &str, page: &mut String) {
    let help = help(arguments);
    let level = "#".repeat(arguments.len() + 1);
    // The layout of the same options differs between commands.
    let is_common = |own: &String| own.split_whitespace().eq(hub_options.split_whitespace());
    let text = match section(&help, "Hub:").filter(is_common) {
        Some(own) => help.replace(&own, "[hub options]"),
        None => help.replace(hub_options, "[hub options]"),
    };
    writeln!(
        page,
        "\n{level} roost {}\n\n```text\n{text}\n```",
        arguments.join(" ")
    )
    .unwrap();
    for name in subcommands(&help) {
        describe(&[arguments, &[&name]].concat(), hub_options, page);
    }
}

/// The help without the lines about `help` itself.
fn help(arguments: &[&str]) -> String {
    let help = roost(&[arguments, &["--help"]].concat());
    let is_about_help = |line: &&str| {
        line.starts_with("  help ") || (line.starts_with("  -h, --help") && line.ends_with("help"))
    };
    let lines = help
        .lines()
        .map(str::trim_end)
        .filter(|line| !is_about_help(line));
    let text = Vec::from_iter(lines).join("\n") + "\n\n";
    text.replace("Options:\n\n", "").trim_end().to_owned()
}

/// A heading and the indented lines below it.
fn section(help: &str, heading: &str) -> Option<String> {
    let (_, rest) = help.split_once(&format!("\n{heading}\n"))?;
    let lines = rest
        .lines()
        .take_while(|line| line.is_empty() || line.starts_with(' '));
    Some(format!(
        "{heading}\n{}",
        Vec::from_iter(lines).join("\n").trim_end()
    ))
}

fn subcommands(help: &str) -> Vec<String> {
    let commands = section(help, "Commands:").unwrap_or_default();
    let names = commands
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}
