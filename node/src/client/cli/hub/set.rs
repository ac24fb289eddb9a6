//! `roost hub set`

use anyhow::{Context as _, bail};
use clap::Args;
use reqwest::Method;
use roost_model::duration;
use serde_json::{Map, Value};

use super::{read_settings, text};
use crate::client::service::{ServiceClient, TargetArgs};
use crate::output::{Table, say, tell};
use crate::settings::{self, Settings};

/// Change settings of the hub, all given ones or none
#[derive(Debug, Args)]
pub(super) struct SetArgs {
    /// A setting as `roost hub show` names it, and its new value; `default` for the one of a new hub
    #[arg(value_name = "SETTING=VALUE", required = true, value_parser = assignment)]
    assignments: Vec<(String, String)>,

    #[command(flatten)]
    target: TargetArgs,
}

impl SetArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let before = settings::each(&read_settings(&client).await?);
        let changes = changes(&before, self.assignments)?;
        let answer = client
            .send_json(Method::PATCH, &["admin", "hub"], &changes)
            .await?;
        let now = settings::each(&answer.json().await?);
        let mut table = Table::new(["setting", "before", "now"]);
        let mut changed = false;
        for (name, value) in now {
            let was = before.get(&name).map(text).unwrap_or_default();
            if was != text(&value) {
                changed = true;
                table.row([name, was, text(&value)]);
            }
        }
        if changed {
            tell!("{table}");
        } else {
            say!("it is so already");
        }
        Ok(())
    }
}

pub(super) fn assignment(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((setting, value)) if !setting.is_empty() => Ok((setting.to_owned(), value.to_owned())),
        _ => Err("write for example limits.max_twin_depth=12".to_owned()),
    }
}

/// The JSON object that says so; each value has the kind that the setting has now.
fn changes(
    now: &Settings,
    assignments: Vec<(String, String)>,
) -> anyhow::Result<Map<String, Value>> {
    let mut changes = Map::new();
    for (name, text) in assignments {
        let kind = now.get(&name);
        let kind = kind.with_context(|| {
            format!("the hub has no setting {name}; `roost hub show` lists all of them")
        })?;
        let value = match kind {
            _ if text == "default" => Value::Null,
            Value::Array(_) => text
                .split(',')
                .map(str::trim)
                .filter(|item| !item.is_empty())
                .collect(),
            Value::Number(_) => match text.parse::<u64>() {
                Ok(number) => number.into(),
                Err(_) => bail!("{name} must be a number, not {text:?}"),
            },
            // Hubs of release 0.1 take `30M` for 30 months.
            Value::String(now) if duration::parse(now).is_ok() => {
                duration::parse(&text).with_context(|| name.clone())?;
                Value::String(text)
            }
            _ => Value::String(text),
        };
        match name.split_once('.') {
            Some((section, member)) => {
                let section = changes.entry(section).or_insert_with(|| Map::new().into());
                section[member] = value;
            }
            None => drop(changes.insert(name, value)),
        }
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use roost_model::HubName;
    use serde_json::json;

    use super::*;

    fn asked(words: &[&str]) -> anyhow::Result<Value> {
        let defaults = settings::defaults(HubName::parse("hub.local").unwrap());
        let assignments = words.iter().map(|word| assignment(word).unwrap());
        Ok(changes(&defaults, assignments.collect())?.into())
    }

    #[test]
    fn values_have_the_kind_of_their_setting() {
        let words = [
            "limits.max_twin_depth=12",
            "limits.max_policies=default",
            "retention.partition_size=20 GiB",
            "aliases=10.0.0.1, 10.0.0.2",
            "events=",
            "name=12",
        ];
        let expected = json!({
            "limits": { "max_twin_depth": 12, "max_policies": null },
            "retention": { "partition_size": "20 GiB" },
            "aliases": ["10.0.0.1", "10.0.0.2"],
            "events": [],
            "name": "12",
        });
        assert_eq!(asked(&words).unwrap(), expected);
    }

    #[test]
    fn what_is_no_setting_or_no_number_is_refused_before_the_hub_is_asked() {
        for word in [
            "limits.max_twin_dept=1",
            "limits=1",
            "limits.max_twin_depth=x",
        ] {
            assert!(asked(&[word]).is_err(), "{word}");
        }
        let refused = format!("{:#}", asked(&["retention.age=30M"]).unwrap_err());
        let told = "retention.age: `30M` may mean minutes or months";
        assert!(refused.starts_with(told), "{refused}");
        assert!(asked(&["retention.age=30m", "name=30M"]).is_ok());
        assert!(assignment("limits.max_twin_depth").is_err());
        assert!(assignment("=12").is_err());
    }
}
