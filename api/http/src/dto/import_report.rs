//! The lines in the response of `POST /admin/import`.

use actix_web::web::Bytes;
use roost_service::ImportProgress;
use serde::Serialize;

use super::{FieldChange, ImportAction, ImportTotals, UncheckedIds};
use crate::error::ApiError;

/// Ids in reports are truncated to this length, because reports are queued and stored. No valid id is longer.
const MAX_ID_CHARS: usize = 256;
const MAX_STATUS_CHARS: usize = 2048;

/// A line of an import's response: `progress` periodically, `error` for each failed line, and one final `result`.
/// A dry run also has `change` for each line that would change something.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
// utoipa does not read `rename_all_fields`, so each variant renames its own.
#[serde(tag = "type", rename_all = "camelCase")]
pub(crate) enum ImportReport {
    #[serde(rename_all = "camelCase")]
    Progress {
        /// Every line up to this one is done.
        line: u64,
        succeeded: u64,
        failed: u64,
        /// Devices and modules that lines have deleted so far; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        deleted: Option<u64>,
        /// The paths of the tags removed so far, if the request asked for them; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        removed_tags: Option<Vec<String>>,
    },
    #[serde(rename_all = "camelCase")]
    Error {
        /// Counted from 1, or from the request's `firstLine`.
        line: u64,
        device_id: String,
        module_id: Option<String>,
        /// Name of the error, such as `DeviceAlreadyExists`.
        error_code: &'static str,
        /// A description of the error.
        error_status: String,
    },
    #[serde(rename_all = "camelCase")]
    Change {
        line: u64,
        device_id: String,
        module_id: Option<String>,
        action: ImportAction,
        /// Empty for a deletion.
        fields: Vec<FieldChange>,
        /// Further changed fields, which did not fit into the report.
        unlisted_fields: u64,
    },
    #[serde(rename_all = "camelCase")]
    Result {
        /// The last line.
        line: u64,
        succeeded: u64,
        failed: u64,
        /// Errors that were not reported because the client did not read them in time.
        unlisted_errors: u64,
        /// Devices and modules that got generated keys because their lines had none. The keys must still be installed
        /// on them. Devices whose lines have a profile for plain MQTT are not counted.
        new_keys: u64,
        /// Devices and modules that lines have deleted so far; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        deleted: Option<u64>,
        /// With `keepGenerations`, the lines that may create an identity and have no `generationId`; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        without_generation: Option<u64>,
        /// The paths of the tags removed so far, if the request asked for them; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        removed_tags: Option<Vec<String>>,
        /// With `mergeTags`: the tags that differ from existing ones only by case.
        #[serde(skip_serializing_if = "Option::is_none")]
        tag_warnings: Option<Vec<String>>,
        /// Duplicate ids, rows that look like totals, and ambiguous numbers; absent if none.
        #[serde(skip_serializing_if = "Option::is_none")]
        warnings: Option<Vec<String>>,
        /// Only in a dry run.
        #[serde(skip_serializing_if = "Option::is_none")]
        totals: Option<ImportTotals>,
        /// Whether the whole request was read.
        complete: bool,
        /// Why the import is incomplete.
        reason: Option<String>,
    },
}

impl ImportReport {
    pub(crate) fn progress(progress: ImportProgress) -> Self {
        ImportReport::Progress {
            line: progress.line,
            succeeded: progress.succeeded,
            failed: progress.failed,
            deleted: None,
            removed_tags: None,
        }
    }

    pub(crate) fn error(line: u64, name: &UncheckedIds, error: &ApiError) -> Self {
        ImportReport::Error {
            line,
            device_id: format!("{:.MAX_ID_CHARS$}", name.device),
            module_id: name
                .module
                .as_ref()
                .map(|id| format!("{id:.MAX_ID_CHARS$}")),
            error_code: error.code().name,
            error_status: format!("{:.MAX_STATUS_CHARS$}", error.text()),
        }
    }

    pub(crate) fn result(
        progress: ImportProgress,
        unlisted_errors: u64,
        new_keys: u64,
        abort_reason: Option<String>,
    ) -> Self {
        ImportReport::Result {
            line: progress.line,
            succeeded: progress.succeeded,
            failed: progress.failed,
            unlisted_errors,
            new_keys,
            deleted: None,
            without_generation: None,
            tag_warnings: None,
            removed_tags: None,
            warnings: None,
            totals: None,
            complete: abort_reason.is_none(),
            reason: abort_reason,
        }
    }

    pub(crate) fn with_deleted(mut self, count: u64) -> Self {
        if let Self::Progress { deleted, .. } | Self::Result { deleted, .. } = &mut self {
            *deleted = (count > 0).then_some(count);
        }
        self
    }

    pub(crate) fn with_missing_generations(mut self, count: u64) -> Self {
        if let Self::Result {
            without_generation, ..
        } = &mut self
        {
            *without_generation = (count > 0).then_some(count);
        }
        self
    }

    pub(crate) fn with_tag_warnings(mut self, warnings: Vec<String>) -> Self {
        if let Self::Result { tag_warnings, .. } = &mut self {
            *tag_warnings = (!warnings.is_empty()).then_some(warnings);
        }
        self
    }

    pub(crate) fn with_removed_tags(mut self, paths: Vec<String>) -> Self {
        if let Self::Progress { removed_tags, .. } | Self::Result { removed_tags, .. } = &mut self {
            *removed_tags = (!paths.is_empty()).then_some(paths);
        }
        self
    }

    pub(crate) fn with_warnings(mut self, found: Vec<String>) -> Self {
        if let Self::Result { warnings, .. } = &mut self {
            *warnings = (!found.is_empty()).then_some(found);
        }
        self
    }

    pub(crate) fn with_totals(mut self, counted: ImportTotals) -> Self {
        if let Self::Result { totals, .. } = &mut self {
            *totals = Some(counted);
        }
        self
    }

    pub(crate) fn to_line(&self) -> Bytes {
        // Serializing strings and numbers cannot fail.
        let mut line = serde_json::to_vec(self).unwrap_or_default();
        line.extend_from_slice(b"\r\n");
        line.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_one_line_with_a_type_field() {
        let progress = ImportProgress {
            line: 7,
            succeeded: 5,
            failed: 2,
        };
        let text = ImportReport::progress(progress).to_line();
        let golden = "{\"type\":\"progress\",\"line\":7,\"succeeded\":5,\"failed\":2}\r\n";
        assert_eq!(text, golden);
        let text = ImportReport::result(progress, 0, 3, None).to_line();
        let text = String::from_utf8(text.to_vec()).unwrap();
        assert!(text.contains(r#""type":"result""#) && text.contains(r#""complete":true"#));
        assert!(text.contains(r#""unlistedErrors":0,"newKeys":3"#), "{text}");
    }
}
