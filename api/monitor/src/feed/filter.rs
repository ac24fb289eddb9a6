//! Filters the feed by a reader's criteria and permissions.

use std::collections::BTreeSet;

use roost_model::feed::{Category, Operation, Severity};
use roost_model::{Action, DeviceId, ErrorCode, Permissions};

use crate::error::MonitorError;

/// Selects records of the feed. An empty set matches everything.
#[derive(Debug, Clone, Default)]
pub struct FeedFilter {
    /// The devices to match, including their modules.
    pub devices: BTreeSet<DeviceId>,
    pub categories: BTreeSet<Category>,
    /// The minimum severity.
    pub level: Option<Severity>,
    /// A case-insensitive substring to find in any field.
    pub text: Option<String>,
}

impl FeedFilter {
    /// Restricts the filter to the categories that `permissions` allow.
    ///
    /// # Errors
    /// 401002 if the filter explicitly requests a forbidden category.
    pub(super) fn for_caller(mut self, permissions: Permissions) -> Result<Self, MonitorError> {
        let is_allowed = |category: &Category| {
            permissions.allows(Action::ReadDevices)
                && permissions.allows(required_action(*category))
        };
        if let Some(denied) = self
            .categories
            .iter()
            .find(|category| !is_allowed(category))
        {
            let reason = format!(
                "the category {denied:?} requires {}",
                required_action(*denied).requirement()
            );
            return Err(MonitorError::new(
                ErrorCode::IotHubUnauthorizedAccess,
                reason,
            ));
        }
        if self.categories.is_empty() {
            self.categories = Category::ALL.into_iter().filter(is_allowed).collect();
        }
        self.text = self.text.map(|text| text.to_lowercase());
        Ok(self)
    }

    /// Returns whether `operation` passes the filter, which must come from [`FeedFilter::for_caller`].
    pub(super) fn matches(&self, operation: &Operation) -> bool {
        let is_device = |id: &DeviceId| Some(id.as_str()) == operation.device_id.as_deref();
        self.categories.contains(&operation.category)
            && self.level.is_none_or(|level| operation.level >= level)
            && (self.devices.is_empty() || self.devices.iter().any(is_device))
            && self
                .text
                .as_deref()
                .is_none_or(|text| contains_text(operation, text))
    }
}

/// Returns the action needed to see a category. It matches the API routes that expose the same data.
fn required_action(category: Category) -> Action {
    match category {
        Category::Connections | Category::DeviceTelemetry | Category::DeviceIdentityOperations => {
            Action::ReadDevices
        }
        Category::C2DCommands => Action::ReadMessages,
        Category::D2CTwinOperations | Category::C2DTwinOperations | Category::TwinQueries => {
            Action::ReadTwins
        }
        Category::DirectMethods => Action::InvokeMethods,
        Category::JobsOperations => Action::ReadJobs,
        Category::Configurations => Action::ReadConfigurations,
        Category::DeviceStreams => Action::ManageTunnels,
        Category::FileUploadOperations => Action::ReadFiles,
        _ => Action::ManageHub,
    }
}

fn contains_text(operation: &Operation, text: &str) -> bool {
    let code = operation.code.map(|code| code.to_string());
    let optional = [
        &operation.device_id,
        &operation.module_id,
        &operation.protocol,
        &operation.peer,
        &operation.reason,
        &operation.tracking_id,
        &code,
    ];
    let fields = optional.into_iter().flatten().chain([&operation.operation]);
    let mut fields = fields.chain(operation.properties.values());
    fields.any(|field| field.to_lowercase().contains(text))
}
