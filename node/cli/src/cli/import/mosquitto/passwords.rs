//! Parses a mosquitto password file.

use std::collections::BTreeSet;

use anyhow::{Context as _, anyhow, ensure};
use roost_broker::device_of_user;
use roost_model::DeviceId;
use roost_model::plain::PasswordHash;

use super::lines::{entries, parse_each};

/// One line of the file.
#[derive(Debug)]
pub(super) struct User {
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) device: DeviceId,
    pub(super) hash: PasswordHash,
}

/// Returns the users of a file. `check` can refuse their ids. An error never contains a password.
pub(super) fn parse(
    text: &str,
    check: impl Fn(&DeviceId) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<User>> {
    // `mosquitto_passwd -U` hashes every line in place, which destroys existing hashes.
    let hint = if entries(text).any(|(_, line)| has_hash(line)) {
        "set this user's password with mosquitto_passwd FILE USER"
    } else {
        "for passwords in clear text, run mosquitto_passwd -U FILE first"
    };
    let mut users = Vec::new();
    let mut devices = BTreeSet::new();
    parse_each(text, |number, line| {
        let user = parse_line(number, line, hint)?;
        check(&user.device)?;
        let is_new = devices.insert(user.device.clone());
        ensure!(is_new, "the user {} is listed twice", user.device);
        users.push(user);
        Ok(())
    })?;
    ensure!(!users.is_empty(), "the file has no users");
    Ok(users)
}

/// Returns whether a line appears to have a hash, of any scheme.
fn has_hash(line: &str) -> bool {
    line.split_once(':')
        .is_some_and(|(_, secret)| secret.matches('$').count() >= 3)
}

fn parse_line(number: usize, line: &str, hint: &str) -> anyhow::Result<User> {
    let (name, hash) = line.split_once(':').context("expected USER:HASH")?;
    let name = name.trim_end();
    let device = device_of_user(name).with_context(|| {
        let name: String = name.chars().take(130).collect();
        format!("the user {name:?} is not a valid device id, even when percent-encoded")
    })?;
    let hash = hash
        .trim_start()
        .parse::<PasswordHash>()
        .map_err(|error| anyhow!("{error}; {hint}"))?;
    Ok(User {
        line: number,
        name: name.to_owned(),
        device,
        hash,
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
            "# users\na:{hash}\nb:hunter2\n:{hash}\na:{hash}\nc d:{hash}"
        ));
        for expected in [
            "faulty lines: 3",
            "line 3: a password's hash",
            "line 4: the user \"\"",
            "line 5: the user a is listed twice",
        ] {
            assert!(error.contains(expected), "{error}");
        }
        assert!(!error.contains("hunter2"), "{error}");
    }

    #[test]
    fn hashing_the_file_is_advised_only_if_it_has_no_hash() {
        assert!(error_of("a:one\nb:pa$$word").contains("-U"));
        assert!(!error_of("a:one\nb:$2y$10$unknown").contains("-U"));
    }
}
