//! The path parameters that several operations share.

use utoipa::PartialSchema as _;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};

use crate::route::{Access, Route};

/// Returns a parameter for each placeholder of the route's path.
pub(super) fn of(route: &Route) -> Vec<Parameter> {
    let segments = Vec::from_iter(route.template.split('/'));
    let parameters = segments.windows(2).filter_map(|pair| {
        let collection = pair[0];
        let name = pair[1].strip_prefix('{')?.strip_suffix('}')?;
        let schema = match (collection, name) {
            ("partitions", "p") => u16::schema(),
            ("mutes" | "nodes", "id") | ("deadletters", "sequence") => u64::schema(),
            _ => String::schema(),
        };
        let parameter = ParameterBuilder::new()
            .name(name)
            .parameter_in(ParameterIn::Path)
            .required(Required::True)
            .description(description(route, collection, name))
            .schema(Some(schema));
        Some(parameter.build())
    });
    parameters.collect()
}

/// Describes the placeholder `name` that follows the segment `collection`.
fn description(route: &Route, collection: &str, name: &str) -> Option<&'static str> {
    Some(match (collection, name) {
        ("", "scope") => "The id scope, which selects the hub",
        ("addresses", "ip") => "An IPv4 or IPv6 address",
        ("certificates", "name") | ("est", "ca") => "Name of the CA, case-sensitive",
        ("configurations", "id") => "Configuration id, in lower case",
        ("consumerGroups", "cg") => "Name of the group, not case-sensitive",
        ("deadletters", "sequence") => "Its sequence number",
        ("devicebound" | "feedback" | "fileNotifications", "lock") => "The token from `ETag`",
        ("devices", "id") if route.access == Access::Gateway => "The calling gateway",
        ("devices" | "digitaltwins" | "twins", "id") => "Device id, case-sensitive",
        ("endpoints", "name") => "The endpoint",
        ("enrollmentGroups", "id") => "Group id, ignoring case",
        ("enrollments" | "registrations", "id") => "Registration id, ignoring case",
        ("files", "path") => "The file's name, with slashes",
        ("hubs", "name") => "Name or alias of the hub",
        ("issuers", "name") => "Name of the issuer, case-sensitive",
        ("jobs", "id") => "The id that the hub has chosen",
        ("kafkaGroups", "group") => "The clients' `group.id`, case-sensitive",
        ("links", "name") => "Another hub of the cluster",
        ("modules", "mid") => "Module id, case-sensitive",
        ("nodes", "id") => "Id of the node",
        ("partitions", "p") => "Number of the partition, from 0",
        ("policies", "name") => "Name of the policy, case-sensitive",
        ("profiles", "name") => "Name of the profile, case-sensitive",
        ("rules", "name") => "Name of the rule, case-sensitive",
        ("slots", "name") => "1 to 64 letters, digits, `-`, `.` or `_`",
        ("v2", "id") => "Job id, case-sensitive",
        _ => return None,
    })
}
