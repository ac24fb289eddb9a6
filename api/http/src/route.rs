//! Every route of the hub with what its caller must be allowed to do, and the parameters that its query
//! has. The router, the guard and the OpenAPI document read this table and nothing else, so a route can
//! be neither reached nor documented without its line here.
//!
//! The handlers are one resource per file, with their part of the OpenAPI document.

mod address;
mod authority;
mod backup;
mod blob;
mod bridge;
mod bulk;
mod checkpoint;
mod cluster;
mod configuration;
mod connection;
mod consumer_group;
mod device;
mod device_queue;
mod devicebound;
mod event_page;
mod event_stream;
mod feedback;
mod file;
mod file_notification;
mod file_status;
mod file_upload;
mod hub;
mod hub_certificate;
mod hub_move;
mod hub_recovery;
mod hub_share;
mod hubs;
mod job;
mod job_link;
mod keys;
pub(crate) mod method;
mod module;
mod policy;
mod route_test;
mod routing;
mod routing_dead_letters;
mod routing_health;
mod statistics;
mod stream;
mod telemetry;
mod transfer;
mod transfer_job;
mod twin;
mod twin_query;
mod web_socket;

use actix_web::http::Method;
use futures::future::LocalBoxFuture;
use roost_model::Permissions;

use crate::call::Call;
use crate::json::UnknownFields;
use crate::respond::Answer;

/// One line of the table.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) template: &'static str,
    pub(crate) access: Access,
    /// The parameters that its query has, besides `api-version`.
    pub(crate) query: &'static [&'static str],
    pub(crate) handler: fn(Call) -> LocalBoxFuture<'static, Answer>,
}

/// Routes of Roost among those of IoT Hub.
const OWN: [(&str, &str); 6] = [
    ("POST", "/devices/{id}/messages/devicebound"),
    ("GET", "/devices/{id}/messages/queue"),
    ("GET", "/devices/{id}/messages/deadletters"),
    ("DELETE", "/devices/{id}/messages/deadletters"),
    ("DELETE", "/devices/{id}/messages/deadletters/{sequence}"),
    (
        "POST",
        "/devices/{id}/messages/deadletters/{sequence}/resubmit",
    ),
];

impl Route {
    /// Whether IoT Hub does not have it.
    pub(crate) fn is_own(&self) -> bool {
        let template = self.template;
        template.starts_with("/messages/events")
            || template.starts_with("/admin/")
            || ["/connection", "/pause", "/resume"]
                .iter()
                .any(|end| template.ends_with(end))
            || template.starts_with("/twins/") && template.ends_with("/configurations")
            || template.contains("/jobs/{jobId}/")
            || OWN.contains(&(self.method.as_str(), template))
    }

    /// The treatment of unknown fields in its body.
    pub(crate) fn unknown_fields(&self) -> UnknownFields {
        match self.is_own() {
            true => UnknownFields::Refuse,
            false => UnknownFields::Ignore,
        }
    }
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} ({:?})", self.method, self.template, self.access)
    }
}

/// The right that a route requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// A shared access policy with RegistryRead.
    RegistryRead,
    /// A shared access policy with RegistryWrite.
    RegistryWrite,
    /// A shared access policy with RegistryRead, or the device whose modules they are.
    ModulesRead,
    /// A shared access policy with RegistryWrite, or the device whose modules they are.
    ModulesWrite,
    /// A shared access policy with ServiceConnect.
    ServiceConnect,
    /// A shared access policy with every permission, as `iothubowner` has.
    Owner,
    /// The cluster key; until there is one, the owner of the only hub.
    Operator,
    /// The device itself; the edge checks the credential where the identity lives.
    Device,
    /// The token of an upload in the query, which the handler checks, or else a policy with ServiceConnect.
    File,
    /// Anyone: the protocol inside the WebSocket carries the credential, or the handler checks a stream's token.
    Tunnel,
}

impl Access {
    /// The permissions that the guard asks for, `None` when the credential is checked further in.
    pub(crate) fn permissions(self) -> Option<Permissions> {
        match self {
            Access::RegistryRead | Access::ModulesRead => Some(Permissions::REGISTRY_READ),
            Access::RegistryWrite | Access::ModulesWrite => Some(Permissions::REGISTRY_WRITE),
            Access::ServiceConnect | Access::File => Some(Permissions::SERVICE_CONNECT),
            Access::Owner | Access::Operator => Some(
                Permissions::REGISTRY_READ
                    .union(Permissions::REGISTRY_WRITE)
                    .union(Permissions::SERVICE_CONNECT)
                    .union(Permissions::DEVICE_CONNECT),
            ),
            Access::Device | Access::Tunnel => None,
        }
    }

    /// Whether a device may call with its own credential, for its own modules.
    pub(crate) fn is_for_module_owners(self) -> bool {
        matches!(self, Access::ModulesRead | Access::ModulesWrite)
    }
}

macro_rules! routes {
    ($($method:ident $template:literal $access:ident => $resource:ident::$handler:ident
        $([$($query:literal)*])?,)*) => {
        pub(crate) static ROUTES: &[Route] = &[$(Route {
            method: Method::$method,
            template: $template,
            access: Access::$access,
            query: &[$($($query),*)?],
            handler: |call| Box::pin($resource::$handler(call)),
        },)*];

        /// The OpenAPI operations of the handlers, with the schemas that they name.
        #[derive(utoipa::OpenApi)]
        #[openapi(paths($($resource::$handler),*))]
        pub(crate) struct Operations;
    };
}

routes! {
    GET    "/devices"                                  RegistryRead   => device::list
        ["top"],
    POST   "/devices"                                  RegistryWrite  => bulk::post,
    GET    "/devices/{id}"                             RegistryRead   => device::get,
    PUT    "/devices/{id}"                             RegistryWrite  => device::put,
    DELETE "/devices/{id}"                             RegistryWrite  => device::delete,
    GET    "/devices/{id}/modules"                     ModulesRead    => module::list,
    GET    "/devices/{id}/modules/{mid}"               ModulesRead    => module::get,
    PUT    "/devices/{id}/modules/{mid}"               ModulesWrite   => module::put,
    DELETE "/devices/{id}/modules/{mid}"               ModulesWrite   => module::delete,
    GET    "/twins/{id}"                               ServiceConnect => twin::get_device,
    PATCH  "/twins/{id}"                               ServiceConnect => twin::patch_device,
    PUT    "/twins/{id}"                               ServiceConnect => twin::put_device,
    GET    "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::get_module,
    PATCH  "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::patch_module,
    PUT    "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::put_module,
    POST   "/twins/{id}/methods"                       ServiceConnect => method::invoke_device,
    POST   "/twins/{id}/modules/{mid}/methods"         ServiceConnect => method::invoke_module,
    POST   "/twins/{id}/streams/{name}"                ServiceConnect => stream::request_device,
    POST   "/twins/{id}/modules/{mid}/streams/{name}"  ServiceConnect => stream::request_module,
    GET    "/admin/streams"                            ServiceConnect => stream::list,
    DELETE "/admin/streams/{stream}"                   ServiceConnect => stream::close,
    GET    "/devices/{id}/connection"                  RegistryRead   => connection::device,
    GET    "/devices/{id}/modules/{mid}/connection"    RegistryRead   => connection::module,
    POST   "/devices/keys/regenerate"                  RegistryWrite  => keys::regenerate,
    GET    "/statistics/devices"                       RegistryRead   => statistics::devices,
    GET    "/statistics/service"                       RegistryRead   => statistics::service,
    POST   "/devices/query"                            ServiceConnect => twin_query::post,
    POST   "/devices/{id}/messages/events"             Device         => telemetry::post_device,
    POST   "/devices/{id}/modules/{mid}/messages/events" Device       => telemetry::post_module,
    GET    "/devices/{id}/messages/devicebound"        Device         => devicebound::get
        ["iothub-messagelocktimeout"],
    DELETE "/devices/{id}/messages/devicebound/{lock}" Device         => devicebound::delete
        ["reject"],
    POST   "/devices/{id}/messages/devicebound/{lock}/abandon"
                                                       Device         => devicebound::abandon,
    POST   "/devices/{id}/messages/devicebound"        ServiceConnect => devicebound::post,
    DELETE "/devices/{id}/commands"                    ServiceConnect => device_queue::purge,
    GET    "/devices/{id}/messages/queue"              ServiceConnect => device_queue::list
        ["after" "max"],
    GET    "/devices/{id}/messages/deadletters"        ServiceConnect => device_queue::dead_letters
        ["after" "max"],
    DELETE "/devices/{id}/messages/deadletters"        ServiceConnect => device_queue::delete_all,
    DELETE "/devices/{id}/messages/deadletters/{sequence}"
                                                       ServiceConnect => device_queue::delete,
    POST   "/devices/{id}/messages/deadletters/{sequence}/resubmit"
                                                       ServiceConnect => device_queue::resubmit,
    GET    "/messages/serviceBound/feedback"           ServiceConnect => feedback::get,
    DELETE "/messages/serviceBound/feedback/{lock}"    ServiceConnect => feedback::delete,
    POST   "/messages/serviceBound/feedback/{lock}/abandon"
                                                       ServiceConnect => feedback::abandon,
    POST   "/devices/{id}/files"                       Device         => file_upload::start,
    POST   "/devices/{id}/files/notifications"         Device         => file_upload::finish,
    POST   "/devices/{id}/files/notifications/{correlationId}"
                                                       Device         => file_upload::finish_named,
    PUT    "/files/{path}"                             File           => blob::put
        ["sig" "comp" "blockid"],
    GET    "/files/{path}"                             File           => blob::get
        ["sig"],
    HEAD   "/files/{path}"                             File           => blob::head
        ["sig"],
    DELETE "/files/{path}"                             File           => blob::delete,
    GET    "/messages/serviceBound/fileNotifications"  ServiceConnect => file_notification::get,
    DELETE "/messages/serviceBound/fileNotifications/{lock}"
                                                       ServiceConnect => file_notification::delete,
    POST   "/messages/serviceBound/fileNotifications/{lock}/abandon"
                                                       ServiceConnect => file_notification::abandon,
    GET    "/admin/files"                              ServiceConnect => file::list
        ["prefix" "after" "max"],
    GET    "/admin/files/{path}"                       ServiceConnect => file::get,
    PUT    "/admin/files/{path}"                       ServiceConnect => file::put,
    DELETE "/admin/files/{path}"                       ServiceConnect => file::delete,
    GET    "/admin/files-status"                       ServiceConnect => file_status::get,
    GET    "/jobs/v2/query"                            ServiceConnect => job::list
        ["jobType" "jobStatus"],
    GET    "/jobs/v2/{id}"                             ServiceConnect => job::get,
    PUT    "/jobs/v2/{id}"                             ServiceConnect => job::put
        ["dryRun"],
    POST   "/jobs/v2/{id}/cancel"                      ServiceConnect => job::cancel,
    POST   "/jobs/v2/{id}/pause"                       ServiceConnect => job::pause,
    POST   "/jobs/v2/{id}/resume"                      ServiceConnect => job::resume,
    GET    "/devices/{id}/jobs/{jobId}/files/{path}"   Device         => job_link::device,
    GET    "/devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}"
                                                       Device         => job_link::module,
    POST   "/jobs/create"                              RegistryRead   => transfer_job::create,
    GET    "/jobs"                                     RegistryRead   => transfer_job::list,
    GET    "/jobs/{id}"                                RegistryRead   => transfer_job::get,
    DELETE "/jobs/{id}"                                RegistryWrite  => transfer_job::cancel,
    GET    "/configurations"                           ServiceConnect => configuration::list
        ["top"],
    POST   "/configurations/testQueries"               ServiceConnect => configuration::test_queries,
    GET    "/configurations/{id}"                      ServiceConnect => configuration::get,
    PUT    "/configurations/{id}"                      ServiceConnect => configuration::put
        ["dryRun"],
    DELETE "/configurations/{id}"                      ServiceConnect => configuration::delete
        ["removeSettings"],
    GET    "/twins/{id}/configurations"                ServiceConnect => configuration::explain_device,
    GET    "/twins/{id}/modules/{mid}/configurations"  ServiceConnect => configuration::explain_module,
    GET    "/messages/events"                          ServiceConnect => event_stream::get,
    GET    "/messages/events/partitions/{p}"           ServiceConnect => event_page::get
        ["from" "value" "consumerGroup" "max" "wait"],
    GET    "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::get,
    PUT    "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::put,
    DELETE "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::delete,
    GET    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ServiceConnect => checkpoint::get,
    PUT    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ServiceConnect => checkpoint::put,
    GET    "/admin/export"                             RegistryRead   => transfer::export
        ["excludeKeys"],
    POST   "/admin/import"                             RegistryWrite  => transfer::import
        ["firstLine"],
    GET    "/admin/backup/hub"                         Owner          => backup::hub,
    GET    "/admin/backup/record"                      Owner          => backup::record,
    POST   "/admin/backup/hold"                        Owner          => backup::hold
        ["id" "seconds"],
    GET    "/admin/backup/partitions/{p}/files"        Owner          => backup::files
        ["contents"],
    GET    "/admin/backup/partitions/{p}/rows"         Owner          => backup::rows,
    GET    "/admin/backup/partitions/{p}/events"       Owner          => backup::events
        ["from" "to"],
    GET    "/admin/cluster"                            Operator       => cluster::status
        ["hub"],
    GET    "/admin/cluster/partitions/{p}/checksums"   Operator       => cluster::compare
        ["hub"],
    POST   "/admin/cluster/nodes"                      Operator       => cluster::join,
    DELETE "/admin/cluster/nodes/{id}"                 Operator       => cluster::remove,
    POST   "/admin/cluster/upgrade"                    Operator       => cluster::upgrade,
    POST   "/admin/cluster/key"                        Operator       => cluster::replace_key,
    GET    "/admin/hubs"                               Operator       => hubs::list,
    POST   "/admin/hubs"                               Operator       => hubs::create,
    DELETE "/admin/hubs/{name}"                        Operator       => hubs::delete,
    POST   "/admin/restore"                            Operator       => hub_recovery::restore
        ["name" "nodes" "homes" "addresses" "pauseRoutes"],
    GET    "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::plan_rescue,
    POST   "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::rescue,
    GET    "/admin/hubs/{name}/ceilings"               Operator       => hub_share::get_ceilings,
    PATCH  "/admin/hubs/{name}/ceilings"               Operator       => hub_share::set_ceilings,
    DELETE "/admin/hubs/{name}/aliases/{alias}"        Operator       => hub_share::remove_alias,
    GET    "/admin/hubs/{name}/move"                   Operator       => hub_move::get,
    POST   "/admin/hubs/{name}/move"                   Operator       => hub_move::begin,
    DELETE "/admin/hubs/{name}/move"                   Operator       => hub_move::abort,
    PUT    "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::add,
    DELETE "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::remove,
    POST   "/admin/hubs/{name}/addresses/{ip}/move"    Operator       => address::relocate,
    GET    "/admin/addresses"                          Operator       => address::list,
    POST   "/admin/addresses/spread"                   Operator       => address::spread,
    GET    "/admin/hub"                                Owner          => hub::get,
    PATCH  "/admin/hub"                                Owner          => hub::patch,
    GET    "/admin/hub/certificate"                    Owner          => hub_certificate::get,
    PUT    "/admin/hub/certificate"                    Owner          => hub_certificate::put,
    DELETE "/admin/hub/certificate"                    Owner          => hub_certificate::delete,
    GET    "/admin/routing"                            Owner          => routing::get,
    PUT    "/admin/routing"                            Owner          => routing::put,
    GET    "/admin/routing/health"                     Owner          => routing_health::get,
    POST   "/admin/routing/endpoints/{name}/skip"      Owner          => routing_dead_letters::skip
        ["event"],
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       Owner          => routing_dead_letters::list
        ["from"],
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       Owner          => routing_dead_letters::resend
        ["event"],
    POST   "/admin/routing/routes/$testnew"            Owner          => route_test::one,
    POST   "/admin/routing/routes/$testall"            Owner          => route_test::all,
    GET    "/admin/policies"                           Owner          => policy::list,
    GET    "/admin/policies/{name}"                    Owner          => policy::get,
    PUT    "/admin/policies/{name}"                    Owner          => policy::put,
    DELETE "/admin/policies/{name}"                    Owner          => policy::delete,
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       Owner          => policy::regenerate,
    GET    "/admin/certificates"                       Owner          => authority::list,
    GET    "/admin/certificates/{name}"                Owner          => authority::get,
    PUT    "/admin/certificates/{name}"                Owner          => authority::put,
    DELETE "/admin/certificates/{name}"                Owner          => authority::delete,
    POST   "/admin/certificates/{name}/verification-code"
                                                       Owner          => authority::new_code,
    POST   "/admin/certificates/{name}/verify"         Owner          => authority::verify,
    PUT    "/admin/certificates/{name}/crl"            Owner          => authority::put_crl,
    GET    "/$iothub/websocket"                        Tunnel         => web_socket::open,
    GET    "/$servicebus/websocket"                    Tunnel         => web_socket::open_for_readers,
    GET    "/bridges/{hub}/{node}/{stream}/{side}"     Tunnel         => bridge::open,
}
