//! `roost configuration …`

mod content;

use anyhow::ensure;
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json, value_text};
use roost_http::AmbiguousQuery;
use roost_model::DeviceId;
use roost_model::query::QueryText;
use serde::Serialize;
use serde_json::{Value, json};

use self::content::{Content, MODULES_CONTENT};
use super::confirm::Confirm;
use super::identity::IdentityArgs;
use super::input::{self, RawObject};
use super::job::{print_fields, print_preview, print_warnings};
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost configuration create base --where '*' --content '{\"interval\": 300}'
  roost configuration create north --where \"tags.site = 'north'\" --content north.json --priority 10
  roost configuration update north --priority 20
  roost configuration explain pump-1                which configuration has set each path
  roost configuration delete north --remove-settings
  roost configuration create plant --where \"tags.site = 'plant'\" --content deployment.json
  roost configuration set-modules gateway-1 --content deployment.json";

/// Keep desired properties or IoT Edge modules on every device that meets a condition, including future ones
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ConfigurationArgs {
    #[command(subcommand)]
    command: ConfigurationCommand,
}

#[derive(Debug, Subcommand)]
enum ConfigurationCommand {
    /// Create a configuration
    Create {
        #[command(flatten)]
        fields: Fields,
        /// JSON or a file: desired properties, paths such as {"properties.desired.a": 1}, IoT Hub's `content`, an
        /// IoT Edge deployment manifest, or a whole configuration as `show --json` prints it, whose fields the other
        /// options override
        #[arg(long, visible_alias = "file", value_name = "JSON")]
        content: String,
        /// Count the matching devices, and create nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Change a configuration's condition, priority, labels or metrics; its content cannot be changed
    Update {
        #[command(flatten)]
        fields: Fields,
        /// Remove a label; may be repeated
        #[arg(long, value_name = "NAME")]
        remove_label: Vec<String>,
        /// Remove a metric; may be repeated
        #[arg(long, value_name = "NAME")]
        remove_metric: Vec<String>,
    },
    /// List configurations with their counts
    List(CommonArgs),
    /// Show a configuration with its metrics; piped output is JSON
    Show(ConfigurationRef),
    /// Delete a configuration; its twin paths pass to the next configuration by priority, or else keep their values
    Delete {
        #[command(flatten)]
        named: ConfigurationRef,
        /// Remove its paths from the twins
        #[arg(long)]
        remove_settings: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Set the modules of one IoT Edge device; its deployments take precedence
    SetModules {
        /// The IoT Edge device
        #[arg(value_name = "DEVICE", value_parser = input::device_id)]
        device: DeviceId,
        /// JSON or a file: a deployment manifest
        #[arg(long, value_name = "JSON")]
        content: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show which configuration set each path of a twin, and which ones it overrides
    Explain {
        #[command(flatten)]
        identity: IdentityArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Debug, Args)]
struct Fields {
    /// A condition on tags, reported properties or the id; `*` for all, `FROM devices.modules WHERE …` for modules
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// If several configurations set a path, the highest priority wins, then the newest [default: 0]
    #[arg(long, allow_negative_numbers = true)]
    priority: Option<i32>,
    /// A label; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_name_value)]
    label: Vec<(String, String)>,
    /// A metric: a named query whose rows are counted; may be repeated
    #[arg(long, value_name = "NAME=QUERY", value_parser = parse_name_value)]
    metric: Vec<(String, String)>,
    #[command(flatten)]
    named: ConfigurationRef,
}

#[derive(Debug, Args)]
struct ConfigurationRef {
    /// The configuration's id, in lower case
    id: String,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
struct CommonArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Serialize)]
struct NewConfiguration {
    content: RawObject,
    #[serde(flatten)]
    fields: Value,
}

impl ConfigurationArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ConfigurationCommand::Create {
                fields,
                content,
                dry_run,
            } => fields.create(&content, dry_run).await,
            ConfigurationCommand::Update {
                fields,
                remove_label,
                remove_metric,
            } => fields.update(&remove_label, &remove_metric).await,
            ConfigurationCommand::List(common) => list(&common).await,
            ConfigurationCommand::Show(named) => named.show().await,
            ConfigurationCommand::Delete {
                named,
                remove_settings,
                confirm,
            } => {
                let client = named.common.connect()?;
                confirm.ask_to_delete(&client, "configuration", &[&named.id])?;
                client
                    .delete_configuration(&named.id, remove_settings)
                    .await?;
                named.report("deleted", &json!({"id": named.id}))
            }
            ConfigurationCommand::SetModules {
                device,
                content,
                common,
            } => set_modules(&device, &content, &common).await,
            ConfigurationCommand::Explain { identity, common } => explain(&identity, &common).await,
        }
    }
}

impl CommonArgs {
    fn connect(&self) -> anyhow::Result<ServiceClient> {
        Ok(ServiceClient::new(&self.target.resolve()?)?)
    }

    async fn get(&self, path: &[&str]) -> anyhow::Result<Value> {
        Ok(self.connect()?.get(path, &[]).await?.json().await?)
    }
}

impl ConfigurationRef {
    async fn show(&self) -> anyhow::Result<()> {
        let document = self.common.get(&["configurations", &self.id]).await?;
        print_warnings(&document);
        if self.common.json || !style::is_terminal() {
            outln!("{}", pretty_json(&document)?);
            return Ok(());
        }
        let pairs = |object: &Value| {
            let fields = object.as_object().into_iter().flatten();
            let pairs =
                fields.map(|(name, value)| format!("{}={}", one_line(name), value_text(value)));
            Vec::from_iter(pairs).join(", ")
        };
        print_fields([
            ("id", value_text(&document["id"])),
            ("where", value_text(&document["targetCondition"])),
            ("priority", value_text(&document["priority"])),
            ("labels", pairs(&document["labels"])),
            (
                "created",
                style::time(value_text(&document["createdTimeUtc"])),
            ),
            (
                "updated",
                style::time(value_text(&document["lastUpdatedTimeUtc"])),
            ),
            ("devices", pairs(&document["systemMetrics"]["results"])),
            ("metrics", pairs(&document["metrics"]["results"])),
            ("queries", pairs(&document["metrics"]["queries"])),
            ("content", value_text(&document["content"])),
        ]);
        Ok(())
    }

    fn report(&self, verb: &str, document: &Value) -> anyhow::Result<()> {
        print_warnings(document);
        let paint = Paint::stdout();
        if self.common.json {
            outln!("{}", pretty_json(document)?)
        } else {
            outln!("{} {}", paint.good(verb), paint.name(&self.id))
        }
        Ok(())
    }
}

impl Fields {
    async fn create(&self, content: &str, is_dry_run: bool) -> anyhow::Result<()> {
        let ConfigurationRef { id, common } = &self.named;
        let condition = self
            .condition
            .as_deref()
            .unwrap_or_default()
            .trim_start()
            .to_ascii_lowercase();
        let is_for_modules = condition.starts_with("from") && condition.contains("devices.modules");
        let content = Content::read(content, is_for_modules)?;
        let mut fields = self.apply_to(Value::Object(content.settings.clone()));
        ensure!(
            !fields["targetCondition"].is_null(),
            "--where is required, unless the file has a targetCondition; --where '*' selects all devices"
        );
        fields["id"] = id.as_str().into();
        AmbiguousQuery::check_body(&fields)?;
        for name in ["id", "targetCondition", "priority"] {
            if let Some(value) = content.settings.get(name)
                && *value != fields[name]
            {
                input::warn(&format!(
                    "{name} is {} from the command line, not {value} from --content",
                    fields[name]
                ));
            }
        }
        let body = NewConfiguration {
            content: content.kinds,
            fields,
        };
        let mut created = common
            .connect()?
            .create_or_preview(&["configurations", id], &body, is_dry_run)
            .await?;
        if is_dry_run {
            if !common.json
                && let Some(Value::Array(warnings)) = created.get_mut("warnings")
            {
                warnings
                    .retain(|warning| !content.warnings.iter().any(|printed| warning == printed));
            }
            print_preview(&created, common.json)
        } else {
            self.named.report("created", &created)
        }
    }

    async fn update(
        &self,
        removed_labels: &[String],
        removed_metrics: &[String],
    ) -> anyhow::Result<()> {
        let ConfigurationRef { id, common } = &self.named;
        let path = ["configurations", id];
        for (_, query) in &self.metric {
            AmbiguousQuery::check(QueryText::Query(query))?;
        }
        let mut current = common.get(&path).await?;
        remove_fields(&mut current["labels"], removed_labels, "label")?;
        remove_fields(
            &mut current["metrics"]["queries"],
            removed_metrics,
            "metric",
        )?;
        let mut body = self.apply_to(current);
        body["content"] = Value::Null;
        let client = common.connect()?;
        let updated = client
            .send_json_if(Method::PUT, &path, &[], &body, body["etag"].as_str())
            .await?;
        self.named.report("updated", &updated.json().await?)
    }

    fn apply_to(&self, mut document: Value) -> Value {
        for (field, value) in [
            ("targetCondition", json!(self.condition)),
            ("priority", json!(self.priority)),
        ] {
            if !value.is_null() {
                document[field] = value;
            }
        }
        for (option, pairs) in [("--label", &self.label), ("--metric", &self.metric)] {
            for (index, (name, _)) in pairs.iter().enumerate() {
                if pairs[..index].iter().any(|(earlier, _)| earlier == name) {
                    input::warn(&format!(
                        "{option} {name} is repeated; the last value is used"
                    ));
                }
            }
        }
        for (name, value) in &self.label {
            document["labels"][name] = value.as_str().into();
        }
        for (name, query) in &self.metric {
            document["metrics"]["queries"][name] = query.as_str().into();
        }
        document
    }
}

async fn set_modules(device: &DeviceId, content: &str, common: &CommonArgs) -> anyhow::Result<()> {
    let content = Content::read(content, false)?;
    ensure!(
        content.kinds.contains_key(MODULES_CONTENT),
        "--content has no {MODULES_CONTENT}: it must be an IoT Edge deployment manifest"
    );
    let path = ["devices", device.as_str(), "applyConfigurationContent"];
    let client = common.connect()?;
    for name in content.settings.keys() {
        input::warn(&format!(
            "{name} of --content is ignored: set-modules reads only {MODULES_CONTENT}"
        ));
    }
    let document = common
        .get(&["twins", device.as_str(), "configurations"])
        .await?;
    client
        .send_json(Method::POST, &path, &content.kinds)
        .await?;
    for entry in document["configurations"].as_array().into_iter().flatten() {
        if entry["isDeployment"] == true
            && (entry["status"] != "Targeted" || entry["isOverwritten"] == true)
        {
            input::warn(&format!(
                "the deployment {} targets {device}, and its values take precedence over --content",
                value_text(&entry["id"])
            ));
        }
    }
    let paint = Paint::stdout();
    if common.json {
        outln!("{}", pretty_json(&json!({"deviceId": device.as_str()}))?)
    } else {
        outln!(
            "{} the modules of {}",
            paint.good("set"),
            paint.name(device)
        )
    }
    Ok(())
}

async fn list(common: &CommonArgs) -> anyhow::Result<()> {
    let configurations = common.get(&["configurations"]).await?;
    if common.json {
        outln!("{}", pretty_json(&configurations)?);
        return Ok(());
    }
    let mut table = Table::new([
        "configuration",
        "priority",
        "targeted",
        "applied",
        "refused",
        "where",
    ]);
    for entry in configurations.as_array().into_iter().flatten() {
        let counts = &entry["systemMetrics"]["results"];
        let cells = [
            &entry["id"],
            &entry["priority"],
            &counts["targetedCount"],
            &counts["appliedCount"],
            &counts["refusedCount"],
            &entry["targetCondition"],
        ];
        table.row(cells.map(value_text));
    }
    out!("{table}");
    Ok(())
}

async fn explain(identity: &IdentityArgs, common: &CommonArgs) -> anyhow::Result<()> {
    let document = common.get(&identity.twin_path(&["configurations"])).await?;
    if common.json {
        outln!("{}", pretty_json(&document)?);
        return Ok(());
    }
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut table = Table::new(["path", "set by", "priority", "wins over", "note"]);
    for path in items(&document["paths"]) {
        let overridden =
            Vec::from_iter(items(&path["overridden"]).iter().map(value_text)).join(", ");
        let note = if path["isCurrent"] == true {
            ""
        } else {
            "the twin has another value"
        };
        table.row([
            value_text(&path["path"]),
            value_text(&path["configuration"]),
            value_text(&path["priority"]),
            overridden,
            note.to_owned(),
        ]);
    }
    let configurations = items(&document["configurations"]);
    if !items(&document["paths"]).is_empty() || !crate::style::is_terminal() {
        out!("{table}");
    } else if configurations.is_empty() {
        outln!("no configuration targets {}", identity.identity());
    }
    for entry in configurations {
        let id = value_text(&entry["id"]);
        match (entry["status"].as_str(), entry["isDeployment"] == true) {
            (Some("Refused"), _) => outln!("the twin has no room for {id}"),
            (Some("Applied"), true) => outln!("the deployment {id} is applied"),
            (_, true) if entry["isOverwritten"] == true => outln!(
                "the deployment {id} is not applied: one of its modules was deleted, or has other values"
            ),
            (_, true) => outln!(
                "the deployment {id} is not applied: it is neither the highest base nor a layer above it"
            ),
            _ => {}
        }
    }
    Ok(())
}

fn remove_fields(object: &mut Value, names: &[String], noun: &str) -> anyhow::Result<()> {
    for name in names {
        ensure!(
            object.get(name).is_some(),
            "the configuration has no {noun} {name:?}"
        );
    }
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| !names.contains(name));
    }
    Ok(())
}

fn parse_name_value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}
