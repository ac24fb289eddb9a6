//! `roost alarm rule …`

use anyhow::{Context as _, bail};
use clap::{ArgGroup, Args, Subcommand};
use roost::output::{Paint, out, outln, pretty_json};
use roost_admin::alarm::{AlarmRule, AlarmRuleRequest, AlarmSeverity};
use roost_model::ErrorCode;
use serde_json::{Map, Value, json};

use super::options::{RuleOptions, remove_omitted};
use super::{coverage, tables};
use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::cli::job::print_fields;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

#[derive(Debug, Subcommand)]
pub(super) enum RuleCommand {
    /// Raise an alarm for each device whose messages meet a condition, or that sends none for some time
    Create(CreateArgs),
    /// Change some fields of a rule, and keep the others; '' removes an optional one
    Update(UpdateArgs),
    /// List the rules, with their numbers of devices and open alarms
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Show all fields of a rule
    Show {
        /// The rule's name
        name: String,
        /// Print it as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a rule, and clear its alarms
    Delete {
        /// The rule's name
        name: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("trigger").args(["when", "silent_for", "file"]).required(true).multiple(true)))]
pub(super) struct CreateArgs {
    #[command(flatten)]
    rule: RuleArgs,
    /// The rule as `show --json` prints it, which the other options override; - is standard input
    #[arg(long, value_name = "FILE")]
    file: Option<String>,
    /// Replace the whole rule of the same name; without --where it then covers all devices
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("changes").required(true).multiple(true)
    .args(["when", "hold_for", "clear_when", "silent_for", "condition", "severity", "dry_run"])
    .args(["field", "per", "time_from", "every_item", "clear_after", "keep_for", "raise_existing"])))]
pub(super) struct UpdateArgs {
    #[command(flatten)]
    rule: RuleArgs,
    #[command(flatten)]
    target: TargetArgs,
}

/// The arguments that `create` and `update` share.
#[derive(Debug, Args)]
struct RuleArgs {
    /// The rule's name
    name: String,
    /// A condition on messages, as in a route, such as '$body.temperature > 8'; single quotes keep the $
    #[arg(long, value_name = "CONDITION")]
    when: Option<String>,
    /// How long --when must hold before the alarm is raised, such as 5m
    #[arg(long = "for", value_name = "DURATION")]
    hold_for: Option<String>,
    /// The condition that clears the alarm; without it, a message for which --when is false does
    #[arg(long, value_name = "CONDITION")]
    clear_when: Option<String>,
    /// How long a device may be silent, such as 15m; at least 10s
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["when", "hold_for", "clear_when"])]
    silent_for: Option<String>,
    /// A condition on tags, reported properties or the id; a rule without one covers all devices
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// How urgent the alarms are; a new rule has warning by default
    #[arg(long, value_parser = ["warning", "critical"])]
    severity: Option<String>,
    #[command(flatten)]
    options: RuleOptions,
    /// Also raise alarms for the devices whose last message already meets --when
    #[arg(long, conflicts_with_all = ["dry_run", "silent_for"])]
    raise_existing: bool,
    /// Save nothing; show the alarms that the last day's events would have raised
    #[arg(long)]
    dry_run: bool,
    /// Print the rule, or the result of the dry run, as JSON
    #[arg(long)]
    json: bool,
}

impl RuleCommand {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self {
            Self::Create(args) => args.execute().await,
            Self::Update(args) => args.execute().await,
            Self::List { json, target } => list(&target, json).await,
            Self::Show { name, json, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let response = client.get(&["alarms", "rules", &name], &[]).await?;
                let rule: Received<AlarmRule> = response.json().await?;
                if style::is_terminal() && !json {
                    print_fields(tables::rule_fields(&rule));
                    return Ok(());
                }
                let mut fields = serde_json::to_value(&rule)?;
                // The API sends an empty `silentFor` with a rule on values.
                if let Some(fields) = fields.as_object_mut()
                    && rule.silent_for.is_empty()
                    && !json
                {
                    fields.retain(|name, _| name != "silentFor");
                }
                outln!("{}", pretty_json(&fields)?);
                Ok(())
            }
            Self::Delete {
                name,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "alarm rule", &[&name])?;
                client.delete(&["alarms", "rules", &name]).await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
                Ok(())
            }
        }
    }
}

impl CreateArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let RuleArgs { name, dry_run, .. } = &self.rule;
        let options = self.rule.request()?;
        let mut file = match &self.file {
            Some(file) => input::object("--file", file)?,
            None => Map::new(),
        };
        // The file may be a copy of another rule.
        file.remove("name");
        let mut defaults = AlarmRuleRequest::default();
        // Replacing needs no right to read, so a failed read does not stop it.
        let before = if self.replace {
            Some(client.alarm_rule(name).await)
        } else {
            None
        };
        if let Some(Ok((before, _))) = &before {
            remove_omitted(&mut defaults, before);
        }
        // The hub keeps an omitted severity.
        if let Some(Ok((before, _))) = &before
            && before.severity != AlarmSeverity::Warning
        {
            defaults.severity = Some(AlarmSeverity::Warning.name().to_owned());
        }
        let mut request = Map::new();
        for layer in [json!(defaults), Value::Object(file), json!(options)] {
            let fields = layer.as_object().cloned().unwrap_or_default();
            request.extend(fields.into_iter().filter(|(_, value)| !value.is_null()));
        }
        let rule = client
            .put_alarm_rule(name, &request, self.replace, *dry_run)
            .await?;
        match before {
            Some(Ok((before, _))) => self.rule.report_removals(&before, &rule),
            Some(Err(error)) if !error.is(ErrorCode::GenericNotFound) => {
                input::warn(&format!("cannot tell what --replace removed: {error}"));
            }
            _ => {}
        }
        let verb = if self.replace { "saved" } else { "created" };
        self.rule.report(verb, &rule)?;
        self.rule.handle_existing(&client, &rule).await
    }
}

impl UpdateArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let changes = self.rule.request()?;
        let rule = client
            .update_alarm_rule(&self.rule.name, &changes, self.rule.dry_run)
            .await?;
        self.rule.report("updated", &rule)?;
        self.rule.handle_existing(&client, &rule).await
    }
}

impl RuleArgs {
    fn request(&self) -> anyhow::Result<AlarmRuleRequest> {
        let mut request = self.options.request();
        for (option, condition) in [
            ("--when", &self.when),
            ("--clear-when", &self.clear_when),
            ("--field", &request.field),
            ("--per", &request.per),
            ("--time-from", &request.time_from),
        ] {
            if let Some(path) = condition.as_deref().and_then(path_without_root) {
                bail!(
                    "{option} has {path} without $body or $twin before it. The shell removes those inside double \
                     quotes: use single quotes, or write \\$body"
                );
            }
        }
        request.raise_when.clone_from(&self.when);
        request.hold_for.clone_from(&self.hold_for);
        request.clear_when.clone_from(&self.clear_when);
        request.silent_for.clone_from(&self.silent_for);
        request.target_condition.clone_from(&self.condition);
        request.severity.clone_from(&self.severity);
        Ok(request)
    }

    fn report(&self, verb: &str, rule: &AlarmRule) -> anyhow::Result<()> {
        for warning in &rule.warnings {
            input::warn(warning);
        }
        if self.json {
            outln!("{}", pretty_json(rule)?);
        } else if self.dry_run {
            print_dry_run(rule);
        } else {
            outln!("{} {}", Paint::stdout().good(verb), rule.name);
        }
        Ok(())
    }

    /// Raises alarms for the devices that already meet the saved rule, or says how to do so.
    async fn handle_existing(
        &self,
        client: &ServiceClient,
        rule: &AlarmRule,
    ) -> anyhow::Result<()> {
        if !self.dry_run {
            coverage::print_judged(rule);
        }
        if self.raise_existing {
            let raised = coverage::raise_existing(client, rule).await;
            let raised = raised.context("the rule is saved, but --raise-existing has failed")?;
            if !self.json {
                coverage::print_raised(&raised);
            }
        } else if !self.dry_run {
            coverage::suggest_raising(rule);
        }
        Ok(())
    }

    /// Names the fields of the replaced rule that the new one lacks.
    fn report_removals(&self, before: &AlarmRule, after: &AlarmRule) {
        let verb = if self.dry_run {
            "would remove"
        } else {
            "removed"
        };
        let report = |what: String| input::warn(&format!("--replace {verb} {what}"));
        let (old, new) = (
            before.target_condition.trim(),
            after.target_condition.trim(),
        );
        if !old.is_empty() && old != new {
            let effect = if new.is_empty() {
                ", so the rule now covers all devices; `roost alarm rule update` changes only what it names"
            } else {
                ""
            };
            report(format!("the condition {old}{effect}"));
        }
        for (option, old, new) in [
            ("--for", &before.hold_for, &after.hold_for),
            ("--clear-when", &before.clear_when, &after.clear_when),
            ("--field", &before.field, &after.field),
            ("--per", &before.per, &after.per),
            ("--time-from", &before.time_from, &after.time_from),
            ("--clear-after", &before.clear_after, &after.clear_after),
            ("--keep-for", &before.keep_for, &after.keep_for),
        ] {
            if let (Some(old), None) = (old, new) {
                report(format!("{option} {old}"));
            }
        }
        if self.severity.is_none()
            && before.severity != after.severity
            && after.severity == AlarmSeverity::Warning
        {
            report(format!("--severity {}", before.severity.name()));
        }
    }
}

/// Returns the first path outside of strings that begins with a dot, which is what a shell leaves of "$body.t".
fn path_without_root(condition: &str) -> Option<&str> {
    let is_separator = |c: char| c.is_whitespace() || "(),=<>!+-*/%|".contains(c);
    let mut quote = None;
    let mut previous = ' ';
    let mut characters = condition.char_indices();
    while let Some((index, character)) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => _ = characters.next(),
            (Some(open), _) if open == character => quote = None,
            (None, '\'' | '"') => quote = Some(character),
            (None, '.') if is_separator(previous) => {
                let rest = &condition[index..];
                if rest[1..].starts_with(char::is_alphabetic) {
                    return rest.split(is_separator).next();
                }
            }
            _ => {}
        }
        previous = character;
    }
    None
}

fn print_dry_run(rule: &AlarmRule) {
    let devices = style::quantity(rule.matched_devices, "device", "devices");
    let Some(run) = &rule.dry_run else {
        outln!("{} would watch {devices}; nothing was saved", rule.name);
        return;
    };
    if !run.alarms.is_empty() {
        out!("{}", tables::dry_run(&run.alarms));
    }
    outln!(
        "{} would have raised {} for {} of {devices} since {}; nothing was saved",
        rule.name,
        style::quantity(run.raised, "alarm", "alarms"),
        style::quantity(run.events, "message", "messages"),
        style::time(&run.from)
    );
    if run.raised > run.alarms.len() as u64 {
        outln!("only the first {} are listed", run.alarms.len());
    }
    if !run.complete {
        input::warn(&format!(
            "the dry run had no time for the whole day: it read all events since {}, and only some before",
            style::time(&run.from)
        ));
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let rules: Received<Vec<AlarmRule>> =
        client.get(&["alarms", "rules"], &[]).await?.json().await?;
    if json {
        outln!("{}", pretty_json(&rules)?);
    } else {
        out!("{}", tables::rules(&rules));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::path_without_root;

    #[test]
    fn a_path_whose_root_the_shell_has_removed_is_found() {
        for (condition, path) in [
            (".temperature > 8", Some(".temperature")),
            ("kind = 'a' AND abs(.t)>.tags.limit", Some(".t")),
            ("$body.t>.tags.limit", Some(".tags.limit")),
            ("$body.temperature > .5", None),
            ("$body[0].v > 8", None),
            (r"field('a \' .b') = '.csv'", None),
        ] {
            assert_eq!(path_without_root(condition), path, "{condition}");
        }
    }
}
