use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

use super::{Cli, command_line, duration, redact_secrets};

fn error_kind(line: &[&str]) -> ErrorKind {
    Cli::try_parse_from(line).unwrap_err().kind()
}

#[test]
fn the_command_line_is_consistent() {
    command_line().debug_assert();
}

#[test]
fn every_command_has_a_description_and_examples() {
    let command = Cli::command();
    for sub in command.get_subcommands() {
        assert!(sub.get_about().is_some(), "{}", sub.get_name());
        assert!(sub.get_after_help().is_some(), "{}", sub.get_name());
    }
}

#[test]
fn help_examples_parse_and_read_secrets_from_files() {
    let examples = |text: String| {
        text.lines()
            .map(str::trim)
            .filter(|line| line.starts_with("roost "))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let command = Cli::command();
    let mut lines: Vec<String> = Vec::new();
    for sub in std::iter::once(&command).chain(command.get_subcommands()) {
        lines.extend(examples(
            sub.get_after_help().unwrap_or_default().to_string(),
        ));
    }
    assert!(lines.len() > 25, "{lines:?}");
    for line in lines {
        let words = words(&line);
        for pair in words.windows(2) {
            let takes_secret =
                ["--connection-string", "--primary-key", "--secondary-key"].contains(&&*pair[0]);
            assert!(!(takes_secret && pair[1].contains(['$', '='])), "{line}");
        }
        if let Err(error) = command_line().try_get_matches_from(words) {
            panic!("`{line}`: {error}");
        }
    }
}

#[test]
fn invalid_arguments_are_refused_while_parsing() {
    for line in [
        &["roost", "dev", "--nodes", "0"][..],
        &["roost", "dev", "--partitions", "129"],
        &["roost", "device", "create", "not/a/device"],
        &["roost", "device", "list", "--top", "1001"],
        &["roost", "cluster", "join", "--id", "0", "--address", "h:1"],
        &["roost", "cluster", "join", "--id", "4", "--address", "h"],
        &["roost", "simulate", "--rate", "0"],
        &["roost", "sas", "--ttl", "soon"],
        &["roost", "pki", "init", "--hub", "not a host"],
    ] {
        assert_eq!(error_kind(line), ErrorKind::ValueValidation, "{line:?}");
    }
    for line in [
        &["roost", "device", "create"][..],
        &["roost", "pki", "issue", "server"],
        &["roost", "node"],
        &[
            "roost",
            "device",
            "create",
            "d",
            "--primary-key",
            "MDEyMzQ1Njc4OWFiY2RlZg==",
        ],
    ] {
        assert_eq!(
            error_kind(line),
            ErrorKind::MissingRequiredArgument,
            "{line:?}"
        );
    }
}

#[test]
fn usage_errors_redact_keys() {
    let secret = "HostName=h;DeviceId=d;SharedAccessKey=MDEyMzQ1Njc4OWFiY2RlZg==";
    for line in [
        &["roost", secret][..],
        &["roost", "sas", secret],
        &["roost", "c2d", "send", "d", "x", secret],
        &["roost", "device", "list", "--top", secret],
    ] {
        let error = redact_secrets(Cli::try_parse_from(line).unwrap_err());
        let output = error.render().to_string();
        assert!(!output.contains("MDEy"), "{line:?}: {output}");
    }
}

#[test]
fn a_duration_with_a_capital_m_is_refused_with_suggestions() {
    let error = duration("1h 30M").unwrap_err().to_string();
    assert!(error.contains("`1h 30min`"), "{error}");
    assert_eq!(duration("30m").unwrap().as_secs(), 1800);
    for line in [
        &["roost", "sas", "--ttl", "30M"][..],
        &["roost", "simulate", "--duration", "30M"],
        &["roost", "c2d", "send", "d", "x", "--expires-in", "30M"],
        &["roost", "cluster", "status", "--wait", "30M"],
    ] {
        assert_eq!(error_kind(line), ErrorKind::ValueValidation, "{line:?}");
    }
}

/// Splits a line into words as a shell does, up to a pipe, a redirection, the next command or two spaces.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None;
    let mut quote = None;
    let mut spaces = 0;
    for c in line.chars() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some(_), c) => word.get_or_insert_with(String::new).push(c),
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_with(String::new);
            }
            (None, '|' | '>' | '<' | '&') => break,
            (None, ' ') if spaces == 1 => break,
            (None, ' ') => {
                words.extend(word.take());
                spaces = 1;
                continue;
            }
            (None, c) => word.get_or_insert_with(String::new).push(c),
        }
        spaces = 0;
    }
    words.extend(word);
    words
}
