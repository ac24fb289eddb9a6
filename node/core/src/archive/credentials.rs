//! The secrets of a bucket. Those in regular files are read again for each request, so that they can be renewed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use roost_model::text::tidy;
use serde_json::{Value, json};

use crate::files;

/// The value of an option, or the file that holds it.
pub(super) enum Source {
    /// A literal, or the contents of a pipe, which can be read only once.
    Fixed(String),
    File(PathBuf),
}

/// Where a bucket's credentials come from. There is no default: those of the machine are never used.
pub(super) enum Credentials {
    S3 {
        key_id: String,
        secret: Source,
        token: Option<Source>,
    },
    /// A file with all parts of an S3 key.
    S3File(Source),
    Google(String),
    Azure(Source),
}

impl Source {
    /// Interprets `value` as [`files::secret`] does.
    pub(super) fn of_secret(value: &str) -> anyhow::Result<Self> {
        let plain = tidy(value);
        let path = Path::new(plain.strip_prefix('@').unwrap_or(plain));
        if is_regular_file(path) {
            return Ok(Self::File(path.to_owned()));
        }
        Ok(Self::Fixed(files::secret(value)?.into_owned()))
    }

    pub(super) fn of_file(path: &Path) -> anyhow::Result<Self> {
        if is_regular_file(path) {
            return Ok(Self::File(path.to_owned()));
        }
        Ok(Self::Fixed(files::read(path)?))
    }

    fn read(&self) -> anyhow::Result<String> {
        let text = match self {
            Self::Fixed(text) => text.clone(),
            Self::File(path) => files::read(path)?,
        };
        Ok(text.trim().to_owned())
    }
}

impl Credentials {
    /// Returns the fields of an endpoint that hold the current credentials.
    pub(super) fn read(&self) -> anyhow::Result<Value> {
        Ok(match self {
            Self::S3 {
                key_id,
                secret,
                token,
            } => {
                let token = token.as_ref().map(Source::read).transpose()?;
                json!({"username": key_id, "password": secret.read()?, "token": token})
            }
            Self::S3File(file) => {
                parse_s3_key(&file.read()?).context("cannot use --credentials")?
            }
            Self::Google(key) => json!({"credentials": key}),
            Self::Azure(secret) => json!({"connectionString": secret.read()?}),
        })
    }
}

fn is_regular_file(path: &Path) -> bool {
    !files::is_standard(path) && path.is_file()
}

/// Parses an AWS credentials file, or the JSON of `aws configure export-credentials` or `aws sts assume-role`. Errors
/// quote nothing from it.
fn parse_s3_key(text: &str) -> anyhow::Result<Value> {
    let (fields, names) = if text.starts_with('{') {
        let document: Value = serde_json::from_str(text)
            .ok()
            .context("it is not valid JSON")?;
        let fields = document.get("Credentials").unwrap_or(&document).clone();
        (fields, ["AccessKeyId", "SecretAccessKey", "SessionToken"])
    } else {
        let names = [
            "aws_access_key_id",
            "aws_secret_access_key",
            "aws_session_token",
        ];
        (json!(parse_profile(text)?), names)
    };
    let [key_id, secret, token] =
        names.map(|name| fields[name].as_str().filter(|value| !value.is_empty()));
    ensure!(
        key_id.is_some() && secret.is_some(),
        "it needs {} and {}",
        names[0],
        names[1]
    );
    Ok(json!({"username": key_id, "password": secret, "token": token}))
}

/// Returns the settings of the only profile in an INI file, or else those of `[default]`.
fn parse_profile(text: &str) -> anyhow::Result<BTreeMap<String, &str>> {
    let mut profiles = BTreeMap::<&str, BTreeMap<String, &str>>::new();
    let mut profile = "default";
    for line in text.lines().map(str::trim) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            profile = name.trim();
        } else if let Some((name, value)) = line.split_once('=')
            && !line.starts_with(['#', ';'])
        {
            let settings = profiles.entry(profile).or_default();
            settings.insert(name.trim().to_lowercase(), value.trim());
        }
    }
    if profiles.len() <= 1 {
        return Ok(profiles.into_values().next().unwrap_or_default());
    }
    profiles
        .remove("default")
        .context("it has several profiles, and none is [default]")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_s3_key_is_read_in_each_format_of_the_aws_tools() {
        let ini = "aws_access_key_id = id\nAWS_SECRET_ACCESS_KEY=s/+\r\n# aws_session_token=old\naws_session_token = t==";
        let fields = json!({"AccessKeyId": "id", "SecretAccessKey": "s/+", "SessionToken": "t=="});
        for text in [
            format!("[backup]\n{ini}"),
            format!("[other]\naws_access_key_id=x\n[default]\n{ini}\n[z]\naws_access_key_id=y"),
            fields.to_string(),
            json!({"Credentials": fields}).to_string(),
        ] {
            let expected = json!({"username": "id", "password": "s/+", "token": "t=="});
            assert_eq!(parse_s3_key(&text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn an_incomplete_key_is_refused_without_quoting_it() {
        for (text, reason) in [
            ("", "aws_access_key_id"),
            ("aws_secret_access_key=hidden", "aws_access_key_id"),
            ("[a]\nx=hidden\n[b]\nx=hidden", "[default]"),
            (r#"{"SecretAccessKey": "hidden"}"#, "AccessKeyId"),
            (r#"{"SecretAccessKey": "hidden"#, "JSON"),
        ] {
            let error = parse_s3_key(text).unwrap_err().to_string();
            assert!(
                error.contains(reason) && !error.contains("hidden"),
                "{error}"
            );
        }
    }
}
