//! The commands of the binary and their options, as `--help` shows them.

use std::collections::BTreeSet;
use std::process::Command;

use roost_harness::roost_binary;

/// Adds a command with its options, and those below it.
pub(super) fn list(words: &mut Vec<String>, offered: &mut BTreeSet<String>) {
    let help = help(words);
    let name = ["roost"]
        .into_iter()
        .chain(words.iter().map(String::as_str));
    let name = name.collect::<Vec<_>>().join(" ");
    let mut heading = "";
    for line in help.lines() {
        if line.starts_with(|first: char| !first.is_whitespace()) {
            heading = line;
        } else if let Some(option) = option(line) {
            offered.insert(format!("{name} {option}"));
        } else if let Some(command) = command(line).filter(|_| heading == "Commands:") {
            words.push(command.to_owned());
            list(words, offered);
            words.pop();
        }
    }
    for rest in help.split("[alias:").skip(1) {
        let alias = rest.split(']').next().unwrap().trim();
        offered.insert(format!("{name} {alias}"));
    }
    offered.insert(name);
}

fn help(words: &[String]) -> String {
    let mut command = Command::new(roost_binary().unwrap());
    let output = command.args(words).arg("--help").output().unwrap();
    assert!(output.status.success(), "roost {} --help", words.join(" "));
    String::from_utf8(output.stdout).unwrap()
}

/// Parses the long option from a help line such as `      --json    Print it as JSON` or `  -j, --json`.
fn option(line: &str) -> Option<&str> {
    let word = |text: &'_ str| text.starts_with('-');
    let mut words = line.split_whitespace().take_while(|text| word(text));
    words.find(|text| text.starts_with("--") && !text.ends_with(']'))
}

/// Parses the name from a line such as `  device    Manage device identities`. Deeper indents are continuation lines.
fn command(line: &str) -> Option<&str> {
    let name = line.strip_prefix("  ")?;
    let name = name.split(' ').next()?;
    (!name.is_empty() && name != "help").then_some(name)
}
