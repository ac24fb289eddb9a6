//! The schema of `/admin/hub`.

use roost_model::Limits;
use utoipa::ToSchema;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};

/// The hub's settings, under the names and in the forms of a node's configuration file. An answer has all of it. In a
/// change, what is not there stays as it is, and `null` stands for the default.
#[derive(ToSchema)]
#[schema(as = Hub)]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::HubConfiguration writes"
)]
pub(crate) struct HubSchema {
    /// The host name in connection strings. When it changes, the old one becomes an alias.
    name: Option<String>,
    /// Further names and addresses that clients may write instead.
    aliases: Option<Vec<String>>,
    /// The notifications that the hub adds to the event stream: `twinChangeEvents`, `deviceLifecycleEvents`,
    /// `deviceConnectionStateEvents`.
    events: Option<Vec<String>>,
    retention: Option<RetentionSchema>,
    #[schema(schema_with = limits, required = false)]
    limits: (),
}

/// How long events stay readable; what comes first counts.
#[derive(ToSchema)]
#[schema(as = Retention)]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::Retention writes"
)]
pub(crate) struct RetentionSchema {
    /// For example `7days`; at least one minute.
    age: Option<String>,
    /// Of each partition, for example `20 GiB`; at least 16 MiB.
    partition_size: Option<String>,
}

fn limits() -> Object {
    let defaults = serde_json::to_value(Limits::default()).unwrap_or_default();
    let members = defaults.as_object().into_iter().flatten();
    let limits = members.fold(ObjectBuilder::new(), |limits, (name, default)| {
        let limit = ObjectBuilder::new().schema_type(Type::Integer);
        limits.property(name, limit.default(Some(default.clone())))
    });
    limits
        .schema_type(Type::Object)
        .description(Some(
            "What the hub allows; docs/reference/settings.md explains each.",
        ))
        .build()
}
