//! The schema of `/admin/hub`.

use roost_model::Limits;
use roost_model::document::{
    AccessSettings, AlarmSettings, BackupSettings, DiskSettings, FileStoreSettings,
    HistorySettings, JobSettings, KafkaSettings, MqttLimits, MqttSettings, ThrottleSettings,
    TunnelSettings,
};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};

/// The hub's settings, with the names and formats of a node's configuration file. A response has all of them. In an
/// update, absent fields are unchanged, and `null` restores the default.
#[derive(ToSchema)]
#[schema(as = Hub)]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::HubConfiguration writes"
)]
pub(crate) struct HubSchema {
    /// The host name in connection strings. When it changes, the old one becomes an alias.
    name: Option<String>,
    /// Additional names and addresses that clients may write instead.
    aliases: Option<Vec<String>>,
    /// The notifications that the hub adds to the event stream: `twinChangeEvents`, `deviceLifecycleEvents`,
    /// `deviceConnectionStateEvents`, `deviceJobLifecycleEvents`, `deviceStreamEvents`, `digitalTwinChangeEvents`.
    events: Option<Vec<String>>,
    retention: Option<RetentionSchema>,
    #[schema(schema_with = section::<Limits>, required = false)]
    limits: (),
    #[schema(schema_with = section::<TunnelSettings>, required = false)]
    tunnels: (),
    #[schema(schema_with = section::<JobSettings>, required = false)]
    jobs: (),
    #[schema(schema_with = section::<HistorySettings>, required = false)]
    history: (),
    #[schema(schema_with = section::<FileStoreSettings>, required = false)]
    files: (),
    #[schema(schema_with = section::<ThrottleSettings>, required = false)]
    throttle: (),
    #[schema(schema_with = section::<MqttSection>, required = false)]
    mqtt: (),
    #[schema(schema_with = section::<AccessSettings>, required = false)]
    access: (),
    #[schema(schema_with = section::<AlarmSettings>, required = false)]
    alarms: (),
    #[schema(schema_with = section::<BackupSettings>, required = false)]
    backup: (),
    #[schema(schema_with = section::<DiskSettings>, required = false)]
    disks: (),
    #[schema(schema_with = section::<KafkaSettings>, required = false)]
    kafka: (),
}

/// The two documents of the section `mqtt`.
#[derive(Default, Serialize)]
struct MqttSection {
    #[serde(flatten)]
    settings: MqttSettings,
    #[serde(flatten)]
    limits: MqttLimits,
}

/// How long events stay readable. Whichever limit is reached first applies.
#[derive(ToSchema)]
#[schema(as = Retention)]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::Retention writes"
)]
pub(crate) struct RetentionSchema {
    /// For example `7days`; at least one minute.
    age: Option<String>,
    /// The age at which events are deleted even if a route or kept session is waiting for them; `0s` for no limit.
    max_age: Option<String>,
    /// The size limit of each partition, for example `20 GiB`; at least 16 MiB, or `0 B` for no limit.
    partition_size: Option<String>,
}

/// Builds the schema of a settings section. Each setting's type is inferred from its default value.
fn section<S: Default + Serialize>() -> Object {
    let defaults = serde_json::to_value(S::default()).unwrap_or_default();
    let fields = defaults.as_object().into_iter().flatten();
    let section = fields.fold(ObjectBuilder::new(), |section, (name, default)| {
        let setting = ObjectBuilder::new().schema_type(match default {
            Value::Number(_) => Type::Integer,
            Value::Bool(_) => Type::Boolean,
            _ => Type::String,
        });
        section.property(name, setting.default(Some(default.clone())))
    });
    section
        .schema_type(Type::Object)
        .description(Some(
            "A section of the hub's settings; docs/reference/settings.md explains each.",
        ))
        .build()
}
