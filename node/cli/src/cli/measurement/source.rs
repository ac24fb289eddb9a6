//! The options of `roost measurement set` that describe a source.

use anyhow::bail;
use clap::Args;
use serde::Serialize;
use serde_json::{Map, Value, json};

#[derive(Debug, Args, Serialize)]
#[command(next_help_heading = "Source")]
#[serde(rename_all = "camelCase")]
pub(super) struct SourceArgs {
    /// The field with the value, such as `env.temp`, `readings[*].kwh` or `Power[{sensor}]`
    #[arg(long)]
    path: Option<String>,
    /// Only plain MQTT messages on this topic, which may have +, #, {deviceId} and {sensor}
    #[arg(long, value_name = "FILTER")]
    topic: Option<String>,
    /// The field that names the sensor
    #[arg(long, value_name = "PATH")]
    sensor: Option<String>,
    /// A fixed name for the sensor, which keeps it apart from those of other sources
    #[arg(long = "name", id = "sensor_name", value_name = "TEXT")]
    name: Option<String>,
    /// The field with the reading's own time
    #[arg(long, value_name = "PATH")]
    time: Option<String>,
    /// The zone of times that have no offset, such as Europe/Berlin
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// Read the value only if this is true, such as '$item.ok = true'
    #[arg(long, value_name = "CONDITION")]
    when: Option<String>,
    /// Compute the reading, as in '$value * $item.amps'
    #[arg(long, value_name = "EXPRESSION", allow_hyphen_values = true)]
    value: Option<String>,
    /// Multiply the value by this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    scale: Option<serde_json::Number>,
    /// Then add this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    offset: Option<serde_json::Number>,
    /// A sensor to skip; may be repeated
    #[arg(long, value_name = "SENSOR")]
    except: Option<Vec<String>>,
    /// Append this source to the others, instead of changing them
    #[arg(long)]
    #[serde(skip)]
    add: bool,
}

impl SourceArgs {
    /// Returns whether the options say where the value is.
    pub(super) fn locates_value(&self) -> bool {
        self.path.is_some() || self.topic.is_some()
    }

    /// Applies the options to the sources that have their path and topic, or else to the only one, or appends one.
    pub(super) fn apply(&self, sources: &mut Vec<Value>) -> anyhow::Result<()> {
        let is_named = |source: &Value| {
            [("path", &self.path), ("topic", &self.topic)]
                .iter()
                .all(|(key, given)| given.as_ref().is_none_or(|it| source[key] == *it))
        };
        let count = sources.len();
        if self.add && !self.locates_value() {
            bail!("--add needs --path or --topic");
        } else if self.add || count == 0 && self.locates_value() {
            sources.push(self.fields().into());
        } else if count > 1 && !sources.iter().any(is_named) {
            bail!(
                "none of the {count} sources has this path and topic: append one with --add, or replace all with --file"
            );
        } else {
            let changed = sources.iter_mut().filter(|it| count == 1 || is_named(it));
            changed
                .filter_map(Value::as_object_mut)
                .for_each(|it| it.extend(self.fields()));
        }
        Ok(())
    }

    /// Applies the options to proposed sources. Each is followed by a copy without `sensor`, for the messages that lack it.
    pub(super) fn complete(&self, proposed: Value) -> Vec<Value> {
        let mut source = proposed.as_object().cloned().unwrap_or_default();
        source.extend(self.fields());
        if !source.contains_key("time") {
            source.remove("timeZone");
        }
        let mut fallback = source.clone();
        fallback.insert("sensor".to_owned(), proposed["sensor"].clone());
        let fallback = self.sensor.as_ref().map(|_| fallback);
        [source]
            .into_iter()
            .chain(fallback)
            .map(Value::from)
            .collect()
    }

    fn fields(&self) -> Map<String, Value> {
        let mut fields = json!(self).as_object().cloned().unwrap_or_default();
        fields.retain(|_, value| !value.is_null());
        fields
    }
}
