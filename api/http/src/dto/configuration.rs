//! The bodies of `/configurations`.
//!
//! Source: IoT Hub developer guide, "Automatic IoT device and module management".

use std::collections::BTreeMap;

use roost_model::document::{ConfigurationCounts, ContentKind, DeviceConfiguration};
use roost_service::{ConfigurationDraft, ConfigurationView};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::ApiError;

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigurationRequest {
    /// If it is given, it must be the id in the path.
    pub(crate) id: Option<String>,
    schema_version: Option<String>,
    labels: Option<BTreeMap<String, String>>,
    /// An update may leave it out, and cannot change it.
    content: Option<ConfigurationContent>,
    /// A condition on tags, reported properties or the id; `*` matches all, and an empty one none.
    target_condition: Option<String>,
    /// If several configurations set the same path, the highest priority wins, then the newest.
    priority: Option<i32>,
    metrics: Option<ConfigurationMetrics>,
    /// Only in the file of an import job: `delete` deletes it.
    #[cfg_attr(test, schema(ignore))]
    pub(crate) import_mode: Option<String>,
}

/// Exactly one field is set. Its keys are twin paths such as `properties.desired.interval`.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigurationContent {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    device_content: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    module_content: Option<Box<RawValue>>,
    /// An IoT Edge deployment: twin paths for each module id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    modules_content: Option<Box<RawValue>>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConfigurationMetrics {
    #[serde(skip_deserializing)]
    pub(crate) results: BTreeMap<String, u64>,
    pub(crate) queries: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Configuration))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigurationDocument {
    id: String,
    schema_version: String,
    labels: BTreeMap<String, String>,
    content: ConfigurationContent,
    target_condition: String,
    created_time_utc: String,
    last_updated_time_utc: String,
    priority: i32,
    /// `targetedCount` and `appliedCount`; the Roost extension `refusedCount`, for twins that would become too large.
    /// Outside listings, a deployment also has `reportedSuccessfulCount` and `reportedFailedCount`, at most ten seconds
    /// old.
    pub(crate) system_metrics: ConfigurationMetrics,
    /// Each result is the row count of its query, at most ten seconds old. Listings omit the results.
    metrics: ConfigurationMetrics,
    pub(crate) etag: String,
    /// Roost extension: what is valid, but probably a mistake. Absent if there is nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schema(required = false))]
    warnings: Vec<String>,
}

impl ConfigurationContent {
    /// Returns whether a kind of content is given as an empty object.
    fn has_empty_object(&self) -> bool {
        [
            &self.device_content,
            &self.module_content,
            &self.modules_content,
        ]
        .into_iter()
        .flatten()
        .any(|raw| DeviceConfiguration::is_empty_content(raw.get()))
    }

    /// Returns the kind of content that is set, with its JSON.
    ///
    /// Errors: ArgumentInvalid if more than one kind is set.
    pub(crate) fn into_non_empty(self) -> Result<Option<(ContentKind, String)>, ApiError> {
        let kinds = [
            (ContentKind::Device, self.device_content),
            (ContentKind::Module, self.module_content),
            (ContentKind::Modules, self.modules_content),
        ];
        // The C# SDK sends the kinds that are not used as empty objects.
        let mut non_empty = kinds.into_iter().filter_map(|(kind, raw)| {
            let text = raw?.get().to_owned();
            text.contains('"').then_some((kind, text))
        });
        match (non_empty.next(), non_empty.next()) {
            (only, None) => Ok(only),
            _ => Err(ApiError::invalid(
                "content must have only one of deviceContent, moduleContent and modulesContent",
            )),
        }
    }
}

impl ConfigurationRequest {
    /// Errors: ArgumentInvalid, naming the field.
    pub(crate) fn into_draft(self, id: &str) -> Result<ConfigurationDraft, ApiError> {
        if self
            .id
            .is_some_and(|given| !given.is_empty() && given != id)
        {
            return Err(ApiError::invalid("id must be the id in the path"));
        }
        let content = self.content.unwrap_or_default();
        let empty = content
            .has_empty_object()
            .then(|| (ContentKind::Device, "{}".to_owned()));
        let content = content.into_non_empty()?.or(empty);
        Ok(ConfigurationDraft {
            schema_version: self.schema_version,
            labels: self.labels.unwrap_or_default(),
            content,
            target_condition: self.target_condition.unwrap_or_default(),
            priority: self.priority.unwrap_or_default(),
            metrics: self
                .metrics
                .and_then(|metrics| metrics.queries)
                .unwrap_or_default(),
        })
    }
}

impl ConfigurationDocument {
    /// Builds the document. `counts` is keyed by configuration instance, and `results` holds the custom metrics.
    pub(crate) fn new(
        view: ConfigurationView,
        counts: &BTreeMap<u64, ConfigurationCounts>,
        results: BTreeMap<String, u64>,
    ) -> Self {
        let ConfigurationView {
            id,
            etag,
            configuration,
        } = view;
        let warnings = configuration.warnings();
        let mut content = ConfigurationContent::default();
        let raw = RawValue::from_string(configuration.content).ok();
        *match configuration.kind {
            ContentKind::Device => &mut content.device_content,
            ContentKind::Module => &mut content.module_content,
            ContentKind::Modules => &mut content.modules_content,
        } = raw;
        let select = match configuration.kind {
            ContentKind::Module => "SELECT deviceId, moduleId FROM devices.modules",
            _ => "SELECT deviceId FROM devices",
        };
        let counts = counts
            .get(&configuration.instance)
            .copied()
            .unwrap_or_default();
        let status = format!("configurations.[[{id}]].status");
        let system = [
            (
                "targetedCount",
                counts.targeted,
                format!("IS_DEFINED({status})"),
            ),
            (
                "appliedCount",
                counts.applied,
                format!("{status} = 'Applied'"),
            ),
            (
                "refusedCount",
                counts.refused,
                format!("{status} = 'Refused'"),
            ),
        ];
        let mut queries = BTreeMap::from_iter(system.iter().map(|(name, _, condition)| {
            ((*name).to_owned(), format!("{select} WHERE {condition}"))
        }));
        if configuration.kind == ContentKind::Modules {
            queries.extend(reported_queries(&status));
        }
        Self {
            id,
            schema_version: configuration
                .schema_version
                .unwrap_or_else(|| "1.0".to_owned()),
            labels: configuration.labels,
            content,
            target_condition: configuration.target_condition,
            created_time_utc: configuration.created_at.to_iso(),
            last_updated_time_utc: configuration.updated_at.to_iso(),
            priority: configuration.priority,
            system_metrics: ConfigurationMetrics {
                results: system
                    .iter()
                    .map(|(name, count, _)| ((*name).to_owned(), *count))
                    .collect(),
                queries: Some(queries),
            },
            metrics: ConfigurationMetrics {
                results,
                queries: Some(configuration.metrics),
            },
            etag: etag.to_string(),
            warnings,
        }
    }
}

/// Returns the queries that count the Edge agents reporting success or failure for their current desired properties.
fn reported_queries(status: &str) -> [(String, String); 2] {
    [("reportedSuccessfulCount", "="), ("reportedFailedCount", "!=")].map(|(name, comparison)| {
        let query = format!(
            "SELECT deviceId FROM devices.modules WHERE moduleId = '$edgeAgent' AND {status} = 'Applied' \
             AND properties.desired.$version = properties.reported.lastDesiredVersion \
             AND properties.reported.lastDesiredStatus.code {comparison} 200"
        );
        (name.to_owned(), query)
    })
}
