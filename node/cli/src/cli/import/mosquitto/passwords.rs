//! Parses a mosquitto password file.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, ensure};
use roost_broker::device_of_user;
use roost_model::DeviceId;
use roost_model::plain::PasswordHash;

use super::lines::{entries, parse_each};

/// A user of mosquitto.
#[derive(Debug, Clone)]
pub(super) struct User {
    /// The user's line in the password file or, if it has no hash, in the ACL file.
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) device: DeviceId,
    pub(super) hash: Option<PasswordHash>,
}

/// Returns the users of a file, and warnings. `check` can refuse their ids. No message contains a password.
///
/// Like mosquitto, this skips lines without a password, and uses the last line of a user that is listed twice.
pub(super) fn parse(
    text: &str,
    check: impl Fn(&DeviceId) -> anyhow::Result<()>,
) -> anyhow::Result<(Vec<User>, Vec<String>)> {
    // `mosquitto_passwd -U` hashes every line in place, which destroys existing hashes.
    let hint = if entries(text).any(|(_, line)| has_hash(line)) {
        "set this user's password with mosquitto_passwd FILE USER"
    } else {
        "for passwords in clear text, run mosquitto_passwd -U FILE first"
    };
    let mut users = BTreeMap::<DeviceId, User>::new();
    let mut warnings = Vec::new();
    parse_each(text, |number, line| {
        let mut warn = |problem: String| warnings.push(format!("line {number}: {problem}"));
        // mosquitto ignores the text after a second colon.
        let mut fields = line.split(':').map(str::trim);
        match (fields.next().unwrap_or_default(), fields.next()) {
            // The line is not quoted, since it could be a password.
            (_, None) => warn("the line is skipped: it has no password; expected USER:HASH".into()),
            (name, Some("")) => warn(format!(
                "the line is skipped: the user {name:?} has no password"
            )),
            (name, Some(hash)) => {
                let user = parse_user(number, name, hash, hint)?;
                check(&user.device)?;
                if let Some(earlier) = users.insert(user.device.clone(), user) {
                    let User { line, device, .. } = &earlier;
                    ensure!(
                        earlier.name == name,
                        "this user and the one on line {line} would both be the device {device}"
                    );
                    warn(format!(
                        "the user {name:?} is listed twice; line {line} is skipped"
                    ));
                }
            }
        }
        Ok(())
    })?;
    ensure!(
        !users.is_empty(),
        "the file has no users; expected lines of the form USER:HASH"
    );
    let mut users = Vec::from_iter(users.into_values());
    users.sort_by_key(|user| user.line);
    Ok((users, warnings))
}

/// Returns whether a line appears to have a hash, of any scheme.
fn has_hash(line: &str) -> bool {
    line.split_once(':')
        .is_some_and(|(_, secret)| secret.matches('$').count() >= 3)
}

fn parse_user(number: usize, name: &str, hash: &str, hint: &str) -> anyhow::Result<User> {
    let device = device_of_user(name).with_context(|| {
        let name = format!("{name:.130}");
        format!("the user {name:?} is not a valid device id, even when percent-encoded")
    })?;
    let hash = hash
        .parse::<PasswordHash>()
        .map_err(|error| anyhow!("{error}; {hint}"))?;
    Ok(User {
        line: number,
        name: name.to_owned(),
        device,
        hash: Some(hash),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: &str) -> String {
        parse(text, |_| Ok(())).unwrap_err().to_string()
    }

    #[test]
    fn every_invalid_line_is_reported_without_its_password() {
        let hash = PasswordHash::of_generated(b"x", [1; 12]);
        let error = error_of(&format!(
            "# users\na:{hash}\nb:hunter2\n:{hash}\nc%20d:{hash}\nc d:{hash}"
        ));
        for expected in [
            "faulty lines: 3",
            "line 3: a password's hash",
            "line 4: the user \"\"",
            "line 6: this user and the one on line 5",
        ] {
            assert!(error.contains(expected), "{error}");
        }
        assert!(!error.contains("hunter2"), "{error}");
    }

    #[test]
    fn the_last_password_of_a_user_counts_and_lines_without_one_are_skipped() {
        let [first, last] = [b"1", b"2"].map(|text| PasswordHash::of_generated(text, [1; 12]));
        let text = format!("a:{first}\nb:\nhunter2\n a : {last} :note\na:");
        let (users, warnings) = parse(&text, |_| Ok(())).unwrap();
        let users = Vec::from_iter(users.into_iter().map(|user| (user.line, user.hash)));
        assert_eq!(users, [(4, Some(last))]);
        let lines = Vec::from_iter(warnings.iter().map(|warning| &warning[..6]));
        assert_eq!(lines, ["line 2", "line 3", "line 4", "line 5"]);
        assert!(!warnings.concat().contains("hunter2"), "{warnings:?}");
    }

    #[test]
    fn hashing_the_file_is_advised_only_if_it_has_no_hash() {
        assert!(error_of("a:one\nb:pa$$word").contains("-U"));
        assert!(!error_of("a:one\nb:$2y$10$unknown").contains("-U"));
    }
}
