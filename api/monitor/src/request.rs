//! Records back-end requests in the feed, using IoT Hub's category and operation names.
//!
//! Source: "Monitoring Azure IoT Hub data reference", resource logs.

use std::time::Duration;

use roost_edge::Edge;
use roost_model::feed::{Category, Operation, Severity};

/// Maximum length of a recorded id. Longer ids are invalid, and are truncated.
const MAX_ID_BYTES: usize = 128;

/// A completed back-end request, other than an audited change.
#[derive(Debug, Clone, Default)]
pub struct Request<'a> {
    pub method: &'a str,
    /// The route's path template.
    pub template: &'a str,
    /// The path's parameter `id`.
    pub device: Option<&'a str>,
    /// The path's parameter `mid`.
    pub module: Option<&'a str>,
    pub status: u16,
    pub code: Option<u32>,
    pub tracking_id: Option<String>,
    pub reason: Option<String>,
    /// The caller, if its credential was accepted.
    pub by: Option<String>,
    pub peer: String,
    pub duration: Duration,
}

/// Records a request in this node's feed, if it has a category. Reads of jobs, configurations, files, the registry
/// and queues are recorded only when they fail.
pub fn record_request(edge: &Edge, request: Request<'_>) {
    if let Some(operation) = request.operation() {
        edge.client().record(operation);
    }
}

impl Request<'_> {
    fn operation(self) -> Option<Operation> {
        let (category, name, is_always_recorded) = classify(self.method, self.template)?;
        let has_failed = self.status >= 400;
        if !has_failed && !is_always_recorded {
            return None;
        }
        let operation = Operation::new(category, name).via("https", &self.peer);
        let mut operation = operation.with("statusCode", self.status);
        if has_failed {
            operation =
                operation.because(Severity::Error, self.reason.as_deref().unwrap_or("refused"));
        }
        if let Some(by) = &self.by {
            operation = operation.with("by", by);
        }
        let id = |id: &str| roost_model::shorten(id, MAX_ID_BYTES).to_owned();
        match (category, self.device) {
            (Category::JobsOperations | Category::Configurations, Some(name)) => {
                operation = operation.with("name", id(name));
            }
            _ => {
                operation.device_id = self.device.map(id);
                operation.module_id = self.module.map(id);
            }
        }
        operation.duration_ms = u64::try_from(self.duration.as_millis()).ok();
        operation.code = self.code;
        operation.tracking_id = self.tracking_id;
        Some(operation)
    }
}

/// Returns the category, the operation's name, and whether successes are recorded.
fn classify(method: &str, template: &str) -> Option<(Category, &'static str, bool)> {
    let mut segments = template.split('/').skip(1);
    let first = segments.next()?;
    let last = segments.last().unwrap_or_default();
    Some(match (method, first, last) {
        ("POST", "twins", "methods") | ("POST", "digitaltwins", _) => {
            (Category::DirectMethods, "send", true)
        }
        (_, "twins", "configurations") => return None,
        ("GET", "twins" | "digitaltwins", _) => (Category::C2DTwinOperations, "read", true),
        ("PATCH", "twins" | "digitaltwins", _) => (Category::C2DTwinOperations, "update", true),
        ("PUT", "twins", _) => (Category::C2DTwinOperations, "replace", true),
        ("POST", "devices", "query") => (Category::TwinQueries, "query", true),
        ("POST", "devices", "devicebound") => (Category::C2DCommands, "send", false),
        ("DELETE", "devices", "commands") => (Category::C2DCommands, "purge", true),
        ("GET", "devices", "" | "{id}" | "modules" | "{mid}") => {
            (Category::DeviceIdentityOperations, "get", false)
        }
        ("GET", "jobs", _) => (Category::JobsOperations, "get", false),
        ("GET", "configurations", _) => (Category::Configurations, "ReadConfiguration", false),
        ("GET" | "PUT", "files", _) => (Category::FileUploadOperations, "transfer", false),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(
        method: &str,
        template: &str,
        status: u16,
    ) -> Option<(Category, String, Option<String>)> {
        let device = Some("x");
        let request = Request {
            method,
            template,
            device,
            status,
            ..Request::default()
        };
        request
            .operation()
            .map(|record| (record.category, record.operation, record.device_id))
    }

    #[test]
    fn requests_have_the_categories_of_iot_hub() {
        let expected =
            |category, name: &str| Some((category, name.to_owned(), Some("x".to_owned())));
        let method = recorded("POST", "/twins/{id}/modules/{mid}/methods", 200);
        assert_eq!(method, expected(Category::DirectMethods, "send"));
        assert_eq!(
            recorded("PATCH", "/twins/{id}", 200),
            expected(Category::C2DTwinOperations, "update")
        );
        assert_eq!(recorded("GET", "/devices/{id}", 200), None);
        assert_eq!(
            recorded("GET", "/devices/{id}", 404),
            expected(Category::DeviceIdentityOperations, "get")
        );
        assert_eq!(
            recorded("GET", "/jobs/v2/{id}", 404),
            Some((Category::JobsOperations, "get".to_owned(), None))
        );
        assert_eq!(recorded("GET", "/admin/events", 400), None);
    }
}
