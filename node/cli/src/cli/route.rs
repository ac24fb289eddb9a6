//! `roost route …`

mod test;

use anyhow::bail;
use clap::{Args, Subcommand};
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::{Route, Routing};
use roost_model::routing::{Condition, FALLBACK_NAME, RouteInput};
use serde_json::Value;

use super::confirm::Confirm;
use super::{ignored, input};
use crate::service::{ServiceClient, TargetArgs, route_position};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost route create hot --endpoint-name alarms --condition '$body.temperature > 80'
  roost route create audit --endpoint-name archive --source-type TwinChangeEvents
  roost route test --event latest               all routes on the newest message of the stream
  roost route test --condition 'lane = \"fast\"' --app-properties '{\"lane\":\"fast\"}'
  roost route update hot --enabled false
  roost route fallback --endpoint-name archive
  roost route export > routing.json             Azure's document, with **** for secrets
  roost route import routing.json

The event stream keeps every message, regardless of routes. `roost endpoint` creates the endpoints.";

/// Route messages and the hub's own events to endpoints, by conditions
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RouteArgs {
    #[command(subcommand)]
    command: RouteCommand,
}

#[derive(Debug, Subcommand)]
enum RouteCommand {
    /// List the routes
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Print a route; piped output is JSON
    Show(RouteRef),
    /// Create a route; its endpoint gets only messages that arrive from now on
    #[command(mut_arg("endpoint_name", |arg| arg.required(true)))]
    Create(Change),
    /// Change a route
    Update(Change),
    /// Delete a route
    Delete {
        #[command(flatten)]
        route: RouteRef,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Set the fallback route, for telemetry that matches no other route
    Fallback {
        #[command(flatten)]
        members: RouteFields,
        #[command(flatten)]
        target: TargetArgs,
    },
    Test(test::TestArgs),
    /// Print all endpoints, routes and enrichments as one document
    Export(TargetArgs),
    /// Replace all endpoints, routes and enrichments by a document
    Import {
        /// The file: the routing, or Azure's template or description of a hub; `-` is standard input
        file: String,
        /// Show what would be created, replaced and removed, and change nothing
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct RouteRef {
    /// The route
    name: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
struct Change {
    #[command(flatten)]
    route: RouteRef,
    #[command(flatten)]
    members: RouteFields,
}

#[derive(Debug, Args)]
struct RouteFields {
    /// The endpoint to which the route sends messages
    #[arg(long, visible_alias = "endpoint", value_name = "NAME")]
    endpoint_name: Option<String>,
    /// DeviceMessages (the default), TwinChangeEvents, DeviceLifecycleEvents, DeviceConnectionStateEvents,
    /// DeviceJobLifecycleEvents, DigitalTwinChangeEvents or DeviceAlarmEvents (the default for mail, chat and Alertmanager)
    #[arg(long, visible_alias = "source", value_name = "SOURCE")]
    source_type: Option<RouteInput>,
    /// The condition that messages must match; all messages by default
    #[arg(long, allow_hyphen_values = true)]
    condition: Option<String>,
    /// Whether the route is enabled; true by default. Messages that have already arrived are still delivered
    #[arg(long, value_name = "true|false")]
    enabled: Option<bool>,
}

impl RouteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let connect = |target: &TargetArgs| anyhow::Ok(ServiceClient::new(&target.resolve()?)?);
        let (verb, name) = match self.command {
            RouteCommand::List { json, target } => return list(&connect(&target)?, json).await,
            RouteCommand::Test(args) => return args.execute().await,
            RouteCommand::Show(RouteRef { name, target }) => {
                let routing = connect(&target)?.routing().await?;
                outln!(
                    "{}",
                    style::document(&routing.routes[route_position(&routing, &name)?], false)?
                );
                return Ok(());
            }
            RouteCommand::Export(target) => {
                outln!("{}", pretty_json(&connect(&target)?.routing().await?)?);
                return Ok(());
            }
            RouteCommand::Create(Change { route, members }) => {
                let mut new = Route::new(&route.name);
                members.apply(&mut new)?;
                create(&connect(&route.target)?, &new, &members).await?;
                ("created", route.name)
            }
            RouteCommand::Update(Change { route, members }) => {
                let client = connect(&route.target)?;
                let updated = client.change_routes(|config| {
                    let position = route_position(config, &route.name)?;
                    members.apply(&mut config.routes[position])
                });
                warn(&updated.await?);
                ("updated", route.name)
            }
            RouteCommand::Delete { route, confirm } => {
                let RouteRef { name, target } = route;
                let client = connect(&target)?;
                confirm.ask_to_delete(&client, "route", &[&name])?;
                let deleted = client.change_routing(|config| {
                    let position = route_position(config, &name)?;
                    config.routes.remove(position);
                    Ok(())
                });
                deleted.await?;
                ("deleted", name)
            }
            RouteCommand::Fallback { members, target } => {
                let client = connect(&target)?;
                let updated = client.change_routes(|config| {
                    let new = || Route::new(FALLBACK_NAME);
                    members.apply(config.fallback_route.get_or_insert_with(new))
                });
                warn(&updated.await?);
                ("updated", FALLBACK_NAME.to_owned())
            }
            RouteCommand::Import {
                file,
                dry_run,
                confirm,
                target,
            } => {
                return import(&connect(&target)?, &file, dry_run, confirm).await;
            }
        };
        outln!("{} {name}", Paint::stdout().good(verb));
        Ok(())
    }
}

impl RouteFields {
    fn apply(&self, route: &mut Route) -> anyhow::Result<()> {
        self.condition.as_deref().map(check_condition).transpose()?;
        if self.endpoint_name.is_none()
            && self.source_type.is_none()
            && self.condition.is_none()
            && self.enabled.is_none()
        {
            bail!("give --endpoint-name, --source-type, --condition or --enabled");
        }
        if let Some(name) = &self.endpoint_name {
            route.endpoint_names = vec![name.clone()];
        }
        if let Some(source) = self.source_type {
            route.source = source.to_string();
        }
        route.condition = self.condition.clone().or(route.condition.take());
        route.is_enabled = self.enabled.unwrap_or(route.is_enabled);
        Ok(())
    }
}

fn takes_only_alarms(route: &Route, routing: &Routing) -> bool {
    let lists = ["alertmanager", "mail", "chat"].map(|kind| routing.endpoints.get(kind));
    let mut endpoints = lists.into_iter().flatten().flatten();
    endpoints.any(|endpoint| {
        let mut names = route.endpoint_names.iter();
        names.any(|name| name.eq_ignore_ascii_case(&endpoint.name))
    })
}

async fn create(client: &ServiceClient, route: &Route, given: &RouteFields) -> anyhow::Result<()> {
    let created = client.change_routes(|config| {
        let mut new = route.clone();
        if given.source_type.is_none() && takes_only_alarms(&new, config) {
            new.source = RouteInput::DeviceAlarmEvents.to_string();
        }
        config.routes.push(new);
        Ok(())
    });
    warn(&created.await?);
    Ok(())
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        input::warn(warning);
    }
}

/// Validates a condition. The error quotes the offending line and marks the position.
fn check_condition(text: &str) -> anyhow::Result<()> {
    let Err(error) = Condition::parse(text) else {
        return Ok(());
    };
    let line = text
        .lines()
        .nth(error.start.line - 1)
        .unwrap_or_default()
        .replace('\t', " ");
    let carets = "^".repeat(error.end.column.saturating_sub(error.start.column).max(1));
    let indent = " ".repeat(error.start.column - 1);
    // A leading dot suggests that the shell expanded `$body` in "$body.t".
    let hint = if text.trim_start().starts_with('.') || text.contains(" .") {
        "\nuse single quotes, so that the shell does not expand $body and $twin"
    } else {
        ""
    };
    bail!(
        "invalid condition in {error}\n  {}\n  {indent}{carets}{hint}",
        one_line(&line)
    )
}

/// Replaces the routing, and prints the entries that were removed.
async fn import(
    client: &ServiceClient,
    file: &str,
    is_dry_run: bool,
    confirm: Confirm,
) -> anyhow::Result<()> {
    let mut document = input::json("the routing", file)?;
    ignored::repeated_keys("the routing", &document);
    let root: Value = serde_json::from_str(document.get())?;
    if let Some(inner) = routing_within(&root)? {
        refuse_parts_outside(&root)?;
        document = serde_json::value::to_raw_value(inner)?;
    }
    let before = names(&client.routing().await?);
    if !before.is_empty() && !is_dry_run {
        confirm.ask(&format!(
            "Replace all endpoints, routes and enrichments of {}?",
            client.host()
        ))?;
    }
    let query = is_dry_run.then_some(("dryRun", "true"));
    let saved = client
        .send_json_with_query(
            reqwest::Method::PUT,
            &["admin", "routing"],
            query.as_slice(),
            &document,
        )
        .await?;
    warn(&saved.route_warnings());
    let saved: Routing = saved.json().await?;
    for endpoint in saved.endpoints.values().flatten() {
        ignored::endpoint_settings(endpoint);
    }
    let after = names(&saved);
    let has = |names: &[String], name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name));
    let removed = if is_dry_run {
        "would remove"
    } else {
        "removed"
    };
    for name in before.iter().filter(|name| !has(&after, name)) {
        outln!("{} {name}", Paint::stdout().strong(removed));
    }
    if !is_dry_run {
        return list(client, false).await;
    }
    for name in &after {
        let verb = if has(&before, name) {
            "replace"
        } else {
            "create"
        };
        outln!("would {verb} {name}");
    }
    outln!("this dry run changed nothing");
    Ok(())
}

/// Lists every endpoint, route and enrichment, in the form `endpoint archive`.
fn names(routing: &Routing) -> Vec<String> {
    let endpoints = routing
        .endpoints
        .values()
        .flatten()
        .map(|entry| format!("endpoint {}", entry.name));
    let routes = routing
        .routes
        .iter()
        .map(|entry| format!("route {}", entry.name));
    let enrichments = routing
        .enrichments
        .iter()
        .map(|entry| format!("enrichment {}", entry.key));
    let fallback = routing
        .fallback_route
        .as_ref()
        .map(|_| "the fallback route".to_owned());
    endpoints
        .chain(routes)
        .chain(enrichments)
        .chain(fallback)
        .collect()
}

/// Returns the routing in the output of `az iot hub show`, in its `properties`, or in a template with one hub.
fn routing_within(document: &Value) -> anyhow::Result<Option<&Value>> {
    let Some(resources) = document["resources"].as_array() else {
        return Ok(document
            .get("routing")
            .or(document.pointer("/properties/routing")));
    };
    let found: Vec<_> = resources
        .iter()
        .filter_map(|resource| resource.pointer("/properties/routing"))
        .collect();
    match found[..] {
        [routing] => Ok(Some(routing)),
        _ => bail!(
            "the template has {} hubs with a routing; give the properties.routing of one",
            found.len()
        ),
    }
}

/// Refuses an Azure hub description with routing fields outside its `routing` object, which the import would drop.
fn refuse_parts_outside(document: &Value) -> anyhow::Result<()> {
    let resources = document["resources"].as_array().into_iter().flatten();
    let properties = resources.map(|resource| &resource["properties"]);
    let hubs = properties.filter(|properties| properties.get("routing").is_some());
    for object in hubs.chain([document, &document["properties"]]) {
        for part in ["endpoints", "routes", "fallbackRoute", "enrichments"] {
            if !object[part].is_null() {
                bail!("`{part}` is outside `routing`, and must be moved into it");
            }
        }
    }
    Ok(())
}

async fn list(client: &ServiceClient, json: bool) -> anyhow::Result<()> {
    let routing = client.routing().await?;
    let routes = Vec::from_iter(routing.all_routes());
    if json {
        outln!("{}", pretty_json(&routes)?);
        return Ok(());
    }
    let mut table = Table::new(["route", "source", "endpoint", "enabled", "condition"]);
    for route in routes {
        table.row([
            route.name.clone(),
            route.source.clone(),
            route.endpoint_names.join(", "),
            route.is_enabled.to_string(),
            route.condition.as_deref().unwrap_or("true").to_owned(),
        ]);
    }
    out!("{table}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn routes_outside_the_routing_object_are_refused() {
        let hub = json!({"properties": {"routing": {}, "routes": []}});
        for document in [&hub["properties"], &hub, &json!({"resources": [hub]})] {
            let error = refuse_parts_outside(document).unwrap_err().to_string();
            assert!(error.starts_with("`routes` is outside"), "{error}");
        }
        refuse_parts_outside(&json!({"routing": {"routes": []}})).unwrap();
    }
}
