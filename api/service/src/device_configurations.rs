//! Automatic configurations, for back ends. They are stored as hub documents in the meta group; each partition's leader
//! applies them.

use std::collections::BTreeMap;
use std::time::Duration;

use easy_ext::ext;
use roost_actors::node::jobs::stored_configurations;
use roost_actors::node::random;
use roost_actors::wire::jobs::{CountConfigurations, ReadAppliedConfigurations};
use roost_actors::wire::twin::decode_twin;
use roost_actors::{HubClient, HubError, Preview, check_precondition};
use roost_cluster::blocking;
use roost_model::document::{
    AppliedConfiguration, ConfigurationCounts, ConfigurationRemovals, ContentKind,
    DeviceConfiguration, Document as _, JobSettings, Layering, PathOwner,
};
use roost_model::job::JobTargets;
use roost_model::query::{Aggregate, AggregateFunction, Item, Projection, Query, Select, Source};
use roost_model::twin::count_objects;
use roost_model::{ETag, ErrorCode, Identity, Precondition};
use serde_json::Value;
use tokio::time::Instant;

use crate::error::invalid;
use crate::jobs::preview_targets;

const EDGE_DEVICES: &str = "capabilities.iotEdge = true";
/// How long a custom metric is cached. Computing one queries all twins.
const METRIC_LIFETIME: Duration = Duration::from_secs(10);

/// The input for creating or updating a configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigurationDraft {
    pub schema_version: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// The content's kind and JSON object. An update may omit it or leave it empty, but cannot change it.
    pub content: Option<(ContentKind, String)>,
    pub target_condition: String,
    pub priority: i32,
    pub metrics: BTreeMap<String, String>,
}

impl ConfigurationDraft {
    fn non_empty_content(&self) -> Option<&(ContentKind, String)> {
        let content = self.content.as_ref();
        content.filter(|(_, content)| !DeviceConfiguration::is_empty_content(content))
    }

    /// Returns the kind of a configuration with empty content, which only its condition can tell.
    fn kind_of_condition(&self) -> ContentKind {
        match DeviceConfiguration::compile_condition(&self.target_condition, Source::Devices) {
            Ok(Some(program)) if program.source == Source::Modules => ContentKind::Module,
            _ => ContentKind::Device,
        }
    }
}

/// A stored configuration.
#[derive(Debug, Clone)]
pub struct ConfigurationView {
    pub id: String,
    pub etag: ETag,
    pub configuration: DeviceConfiguration,
}

/// The effect of all configurations on one twin.
#[derive(Debug, Clone)]
pub struct ConfigurationExplanation {
    /// The matching configurations, highest precedence first.
    pub matches: Vec<AppliedConfiguration>,
    pub paths: Vec<PathOwner>,
}

/// Automatic configurations and their metrics.
#[ext(DeviceConfigurationsExt)]
pub impl HubClient {
    /// Returns this node's view of all configurations, sorted by id. Reads each on demand, and skips those that are
    /// deleted in between.
    fn device_configurations(&self) -> Box<dyn Iterator<Item = ConfigurationView> + Send> {
        let hub = self.clone();
        let versions = self.document_versions::<DeviceConfiguration>().into_iter();
        Box::new(versions.filter_map(move |(id, _)| hub.device_configuration(&id).ok()))
    }

    /// Returns the configuration with this id.
    ///
    /// # Errors
    /// 404301 if the configuration does not exist.
    fn device_configuration(&self, id: &str) -> Result<ConfigurationView, HubError> {
        let (configuration, etag) = self.document(id)?.ok_or_else(|| not_found(id))?;
        Ok(ConfigurationView {
            id: id.to_owned(),
            etag,
            configuration,
        })
    }

    /// Creates a configuration, or updates one if a precondition is given.
    ///
    /// # Errors
    /// 400004 for an invalid draft or too many configurations, 409401 for a duplicate id, 404301 or 412001 for an
    /// update.
    async fn put_device_configuration(
        &self,
        id: &str,
        draft: &ConfigurationDraft,
        precondition: Precondition,
    ) -> Result<ConfigurationView, HubError> {
        if precondition != Precondition::None {
            self.device_configuration(id)?;
        }
        let instance = random::next_u64()?;
        let change = |before: Option<DeviceConfiguration>| {
            let limit = self.context.stored::<JobSettings>().max_configurations as usize;
            match &before {
                // An earlier attempt succeeded, but its response was lost.
                Some(existing) if existing.instance == instance => return Ok(before),
                Some(_) if precondition == Precondition::None => {
                    let reason = format!(
                        "a configuration with the id {id} already exists: set If-Match to update it"
                    );
                    return Err(HubError::new(ErrorCode::ConfigurationAlreadyExists, reason));
                }
                None if self.document_versions::<DeviceConfiguration>().len() >= limit => {
                    return Err(invalid(format!(
                        "the hub has reached its limit of {limit} configurations (jobs.max_configurations)"
                    )));
                }
                _ => {}
            }
            build_configuration(self, id, draft, before, instance).map(Some)
        };
        self.update_document(id, precondition, change).await?;
        let view = self.device_configuration(id)?;
        let warnings = view.configuration.warnings();
        if !warnings.is_empty() {
            // SDKs do not show the `warnings` field of the response to their callers.
            tracing::warn!(
                configuration = id,
                ?warnings,
                "a configuration was stored with warnings"
            );
        }
        Ok(view)
    }

    /// Deletes a configuration. Each twin path that it set falls back to the next configuration that sets it. If there
    /// is none, the value stays unless `removes_settings` is set.
    ///
    /// # Errors
    /// 404301 if it does not exist, 412001 if the precondition fails.
    async fn delete_device_configuration(
        &self,
        id: &str,
        precondition: Precondition,
        removes_settings: bool,
    ) -> Result<(), HubError> {
        let view = self.device_configuration(id)?;
        check_precondition(precondition, Some(view.etag), "the configuration")?;
        let instance = view.configuration.instance;
        if removes_settings {
            let add_removal = |all: Option<ConfigurationRemovals>| {
                Ok(Some(all.unwrap_or_default().with(instance)))
            };
            self.update_document("", Precondition::None, add_removal)
                .await?;
        }
        let delete = |_: Option<DeviceConfiguration>| Ok(None);
        self.update_document(id, precondition, delete)
            .await
            .map(drop)
    }

    /// Counts the twins that a configuration would target, and returns its warnings. Stores nothing.
    ///
    /// # Errors
    /// 400004 if the draft is invalid.
    async fn preview_device_configuration(
        &self,
        id: &str,
        draft: &ConfigurationDraft,
    ) -> Result<(Preview, Vec<String>), HubError> {
        let before = self
            .document(id)?
            .map(|(before, _)| before)
            .filter(|_| draft.non_empty_content().is_none());
        let configuration = build_configuration(self, id, draft, before, 0)?;
        let warnings = configuration.warnings();
        let Some(condition) = configuration.condition().map_err(invalid)? else {
            return Ok((Preview::default(), warnings));
        };
        let patch = configuration.patch(&self.limits()).map_err(invalid)?;
        let targets = JobTargets::Condition(match configuration.kind {
            ContentKind::Modules if configuration.target_condition.trim() == "*" => {
                EDGE_DEVICES.to_owned()
            }
            ContentKind::Modules => {
                format!("{EDGE_DEVICES} AND ({})", configuration.target_condition)
            }
            _ => configuration.target_condition,
        });
        let preview = preview_targets(self, &targets, condition.source, [None, Some(patch)], None);
        Ok((preview.await?, warnings))
    }

    /// Returns the system metrics of all configurations, keyed by instance. Omits those that match no twin.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn configuration_counts(&self) -> Result<BTreeMap<u64, ConfigurationCounts>, HubError> {
        let all = self.ask_all(CountConfigurations).await?;
        let mut sums = BTreeMap::new();
        for (instance, counts) in all.into_iter().flatten() {
            let sum: &mut ConfigurationCounts = sums.entry(instance).or_default();
            *sum = [*sum, counts].into_iter().sum();
        }
        Ok(sums)
    }

    /// Evaluates a custom metric by counting the rows that its query matches. Results are cached for ten seconds.
    ///
    /// # Errors
    /// As [`HubClient::query`].
    async fn configuration_metric(&self, text: &str) -> Result<u64, HubError> {
        let cache = &self.context.metric_cache;
        cache
            .lock()
            .retain(|_, (at, _)| at.elapsed() < METRIC_LIFETIME);
        if let Some((_, count)) = cache.lock().get(text) {
            return Ok(*count);
        }
        let mut query = Query::parse_stored(text).map_err(invalid)?;
        let count = Aggregate {
            function: AggregateFunction::Count,
            path: None,
        };
        let item = Item {
            projection: Projection::Aggregate(count),
            alias: Some("count".to_owned()),
        };
        let limit = query.top.take().unwrap_or(u64::MAX);
        query.select = Select::Items(vec![item]);
        query.group_by = Vec::new();
        query.order_by = Vec::new();
        let page = self.query(&query.to_string(), 1, None).await?;
        let row = page
            .rows
            .first()
            .and_then(|row| serde_json::from_slice::<Value>(row).ok());
        let count = row
            .and_then(|row| row["count"].as_u64())
            .unwrap_or(0)
            .min(limit);
        cache
            .lock()
            .insert(text.to_owned(), (Instant::now(), count));
        Ok(count)
    }

    /// Reports which configuration set each path of a twin, and which ones it overrode.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity.
    async fn explain_configurations(
        &self,
        identity: &Identity,
    ) -> Result<ConfigurationExplanation, HubError> {
        let (matches, twin) = self
            .ask(
                self.try_partition_of(identity)?,
                ReadAppliedConfigurations(identity.clone()),
            )
            .await?;
        let twin = decode_twin(twin)?;
        let hub = self.clone();
        let explained = blocking::run(move || {
            let matching = matches
                .iter()
                .filter(|config| !config.is_deployment)
                .filter_map(|config| {
                    let view = hub.device_configuration(&config.id).ok()?;
                    (view.configuration.instance == config.instance)
                        .then_some((view.id, view.configuration))
                });
            let layering = Layering::new(matching.collect(), Vec::new());
            let paths = Layering::explain(&Vec::from_iter(&layering.layers), twin.view().desired);
            ConfigurationExplanation { matches, paths }
        });
        explained
            .await
            .map_err(|_| HubError::unavailable("the node is stopping"))
    }

    /// Returns the configurations that a twin lists: those that target it and, for a module, those deployments to its
    /// device that include the module.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, unless the hub has no configurations.
    async fn twin_configurations(
        &self,
        identity: &Identity,
    ) -> Result<Vec<AppliedConfiguration>, HubError> {
        let meta = self.context.meta_state();
        if stored_configurations(&meta, self.context.hub.id())
            .next()
            .is_none()
        {
            return Ok(Vec::new());
        }
        let partition = self.try_partition_of(identity)?;
        let (mut all, _) = self
            .ask(partition, ReadAppliedConfigurations(identity.clone()))
            .await?;
        if let Some(module) = &identity.module {
            let device = Identity::device(identity.device.clone());
            let (mut deployed, _) = self
                .ask(partition, ReadAppliedConfigurations(device))
                .await?;
            deployed.retain(|config| config.is_deployed_to(module.as_str()));
            all.extend(deployed);
        }
        Ok(all)
    }
}

/// Merges `draft` with the stored configuration, if any, and validates the result.
fn build_configuration(
    hub: &HubClient,
    id: &str,
    draft: &ConfigurationDraft,
    before: Option<DeviceConfiguration>,
    instance: u64,
) -> Result<DeviceConfiguration, HubError> {
    DeviceConfiguration::check_id(id).map_err(invalid)?;
    let now = hub.now();
    let is_new = before.is_none();
    if let Some((kind, content)) = draft.content.as_ref().filter(|_| is_new) {
        kind.check_size(content, &hub.limits()).map_err(invalid)?;
    }
    let (instance, created_at, (kind, content)) = match (before, draft.non_empty_content()) {
        (Some(config), Some((kind, content)))
            if *kind != config.kind || !is_same_json(content, &config.content) =>
        {
            return Err(invalid(
                "the content of a configuration cannot be changed: create another one",
            ));
        }
        (Some(config), _) => (
            config.instance,
            config.created_at,
            (config.kind, config.content),
        ),
        (None, Some(content)) => (instance, now, content.clone()),
        (None, None) if draft.content.is_some() => {
            (instance, now, (draft.kind_of_condition(), "{}".to_owned()))
        }
        (None, None) => {
            return Err(invalid(
                "the configuration has no content: set deviceContent, moduleContent or modulesContent",
            ));
        }
    };
    let mut configuration = DeviceConfiguration {
        instance,
        schema_version: draft.schema_version.clone(),
        labels: draft.labels.clone(),
        kind,
        content,
        target_condition: draft.target_condition.clone(),
        priority: draft.priority,
        metrics: draft.metrics.clone(),
        created_at,
        updated_at: now,
    };
    configuration.respell();
    configuration.validate().map_err(invalid)?;
    if is_new {
        if !roost_model::job::named_files(&configuration.content).is_empty() {
            return Err(invalid(
                "${file:…} works in jobs only: a configuration cannot issue download links",
            ));
        }
        configuration.patch(&hub.limits()).map_err(invalid)?;
    }
    Ok(configuration)
}

/// Compares two JSON texts. `given` is not parsed if it would take more memory than `stored`.
fn is_same_json(given: &str, stored: &str) -> bool {
    let parse = |text: &str| serde_json::from_str::<Value>(text).ok();
    given == stored
        || (count_objects(given) <= count_objects(stored)
            && parse(given)
                .zip(parse(stored))
                .is_some_and(|(given, stored)| is_same_value(&given, &stored)))
}

/// Like `==`, but an integer equals its nearest float, because some clients write back `66` as `66.0`.
fn is_same_value(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) if left.is_f64() || right.is_f64() => {
            left.as_f64() == right.as_f64()
        }
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(a, b)| is_same_value(a, b))
        }
        (Value::Object(left), Value::Object(right)) => {
            let has_match =
                |(name, a): (&String, &Value)| right.get(name).is_some_and(|b| is_same_value(a, b));
            left.len() == right.len() && left.iter().all(has_match)
        }
        _ => left == right,
    }
}

fn not_found(id: &str) -> HubError {
    HubError::new(
        ErrorCode::ConfigurationNotFound,
        format!("there is no configuration {id:.130}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_content_are_compared_by_value() {
        let content = |value: &str| format!(r#"{{"a":{{"b":[{value}]}}}}"#);
        for (given, stored, is_same) in [
            ("66.0", "66", true),
            ("-66", "-66.0", true),
            ("1.2345678E7", "12345678", true),
            ("66.5", "66", false),
            ("\"66\"", "66", false),
            ("66, 66", "66", false),
            ("9007199254740992", "9007199254740993", false),
        ] {
            let found = is_same_json(&content(given), &content(stored));
            assert_eq!(found, is_same, "{given} and {stored}");
        }
        assert!(!is_same_json(r#"{"a":1.0}"#, r#"{"a":1,"b":1}"#));
    }
}
