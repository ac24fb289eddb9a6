//! The routes of IoT Hub, and those that Roost adds beside them.

use crate::route::row::routes;
use crate::route::{
    blob, bridge, bulk, checkpoint, command, configuration, connection, consumer_group, device,
    device_queue, devicebound, digital_twin, event_page, event_stream, feedback, file_notification,
    file_upload, job, job_link, keys, method, module, statistics, stream, telemetry, transfer_job,
    twin, twin_query, web_socket,
};

routes! {
    GET    "/devices"                                  RegistryRead   => device::list
        ["top"] {throttle(Registry)},
    POST   "/devices"                                  RegistryWrite  => bulk::post
        {audit("bulk registry call"), throttle(Registry)},
    GET    "/devices/{id}"                             RegistryRead   => device::get
        {throttle(Registry)},
    PUT    "/devices/{id}"                             RegistryWrite  => device::put
        {audit("create device"), audit_update("update device"), throttle(Registry)},
    DELETE "/devices/{id}"                             RegistryWrite  => device::delete
        {audit("delete device"), throttle(Registry)},
    GET    "/devices/{id}/modules"                     ModulesRead    => module::list
        {throttle(Registry)},
    GET    "/devices/{id}/modules/{mid}"               ModulesRead    => module::get
        {throttle(Registry)},
    PUT    "/devices/{id}/modules/{mid}"               ModulesWrite   => module::put
        {audit("create module"), audit_update("update module"), throttle(Registry)},
    DELETE "/devices/{id}/modules/{mid}"               ModulesWrite   => module::delete
        {audit("delete module"), throttle(Registry)},
    GET    "/twins/{id}"                               ServiceConnect => twin::get_device
        {throttle(Twin)},
    PATCH  "/twins/{id}"                               ServiceConnect => twin::patch_device
        {throttle(Twin)},
    PUT    "/twins/{id}"                               ServiceConnect => twin::put_device
        {throttle(Twin)},
    GET    "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::get_module
        {throttle(Twin)},
    PATCH  "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::patch_module
        {throttle(Twin)},
    PUT    "/twins/{id}/modules/{mid}"                 ServiceConnect => twin::put_module
        {throttle(Twin)},
    POST   "/twins/{id}/methods"                       ServiceConnect => method::invoke_device
        {throttle(Method)},
    POST   "/twins/{id}/modules/{mid}/methods"         ServiceConnect => method::invoke_module
        {throttle(Method)},
    GET    "/digitaltwins/{id}"                        ServiceConnect => digital_twin::get
        {throttle(Twin)},
    PATCH  "/digitaltwins/{id}"                        ServiceConnect => digital_twin::patch
        {throttle(Twin)},
    POST   "/digitaltwins/{id}/commands/{command}"     ServiceConnect => command::of_device
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {throttle(Method)},
    POST   "/digitaltwins/{id}/components/{component}/commands/{command}"
                                                       ServiceConnect => command::of_component
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {throttle(Method)},
    POST   "/twins/{id}/streams/{name}"                ServiceConnect => stream::request_device
        {audit("request device stream")},
    POST   "/twins/{id}/modules/{mid}/streams/{name}"  ServiceConnect => stream::request_module
        {audit("request device stream")},
    GET    "/devices/{id}/connection"                  RegistryRead   => connection::device
        {own},
    GET    "/devices/{id}/modules/{mid}/connection"    RegistryRead   => connection::module
        {own},
    POST   "/devices/keys/regenerate"                  RegistryWrite  => keys::regenerate
        {audit("regenerate device keys"), throttle(Registry)},
    GET    "/statistics/devices"                       RegistryRead   => statistics::devices,
    GET    "/statistics/service"                       RegistryRead   => statistics::service,
    POST   "/devices/query"                            ServiceConnect => twin_query::post
        {throttle(Query)},
    POST   "/devices/{id}/messages/events"             Device         => telemetry::post_device,
    POST   "/devices/{id}/modules/{mid}/messages/events"
                                                       Device         => telemetry::post_module,
    GET    "/devices/{id}/messages/devicebound"        Device         => devicebound::get
        ["iothub-messagelocktimeout"],
    DELETE "/devices/{id}/messages/devicebound/{lock}" Device         => devicebound::delete
        ["reject"],
    POST   "/devices/{id}/messages/devicebound/{lock}/abandon"
                                                       Device         => devicebound::abandon,
    POST   "/devices/{id}/messages/devicebound"        ServiceConnect => devicebound::post
        {own, throttle(Message)},
    DELETE "/devices/{id}/commands"                    ServiceConnect => device_queue::purge,
    GET    "/devices/{id}/messages/queue"              ServiceConnect => device_queue::list
        ["after" "max"] {own},
    GET    "/devices/{id}/messages/deadletters"        ServiceConnect => device_queue::dead_letters
        ["after" "max"] {own},
    DELETE "/devices/{id}/messages/deadletters"        ServiceConnect => device_queue::delete_all
        {own},
    DELETE "/devices/{id}/messages/deadletters/{sequence}"
                                                       ServiceConnect => device_queue::delete
        {own},
    POST   "/devices/{id}/messages/deadletters/{sequence}/resubmit"
                                                       ServiceConnect => device_queue::resubmit
        {own},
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
        ["sig" "comp" "blocklisttype"],
    HEAD   "/files/{path}"                             File           => blob::head
        ["sig"],
    DELETE "/files/{path}"                             File           => blob::delete
        {audit("delete file")},
    GET    "/messages/serviceBound/fileNotifications"  ServiceConnect => file_notification::get,
    DELETE "/messages/serviceBound/fileNotifications/{lock}"
                                                       ServiceConnect => file_notification::delete,
    POST   "/messages/serviceBound/fileNotifications/{lock}/abandon"
                                                       ServiceConnect => file_notification::abandon,
    GET    "/jobs/v2/query"                            ServiceConnect => job::list
        ["jobType" "jobStatus"] {throttle(Job)},
    GET    "/jobs/v2/{id}"                             ServiceConnect => job::get
        {throttle(Job)},
    PUT    "/jobs/v2/{id}"                             ServiceConnect => job::put
        ["dryRun"] {audit("create job"), throttle(Job)},
    POST   "/jobs/v2/{id}/cancel"                      ServiceConnect => job::cancel
        {audit("cancel job"), throttle(Job)},
    POST   "/jobs/v2/{id}/pause"                       ServiceConnect => job::pause
        {own, audit("pause job"), throttle(Job)},
    POST   "/jobs/v2/{id}/resume"                      ServiceConnect => job::resume
        {own, audit("resume job"), throttle(Job)},
    GET    "/devices/{id}/jobs/{jobId}/files/{path}"   Device         => job_link::device
        {own},
    GET    "/devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}"
                                                       Device         => job_link::module
        {own},
    POST   "/jobs/create"                              RegistryRead   => transfer_job::create
        {audit("create import or export job"), throttle(Job)},
    GET    "/jobs"                                     RegistryRead   => transfer_job::list
        {throttle(Job)},
    GET    "/jobs/{id}"                                RegistryRead   => transfer_job::get
        {throttle(Job)},
    DELETE "/jobs/{id}"                                RegistryWrite  => transfer_job::cancel
        {audit("cancel job"), throttle(Job)},
    GET    "/configurations"                           ServiceConnect => configuration::list
        ["top"] {throttle(Job)},
    POST   "/configurations/testQueries"               ServiceConnect => configuration::test_queries
        {throttle(Job)},
    GET    "/configurations/{id}"                      ServiceConnect => configuration::get
        {throttle(Job)},
    PUT    "/configurations/{id}"                      ServiceConnect => configuration::put
        ["dryRun"] {audit("put configuration"), throttle(Job)},
    DELETE "/configurations/{id}"                      ServiceConnect => configuration::delete
        ["removeSettings"] {audit("delete configuration"), throttle(Job)},
    POST   "/devices/{id}/applyConfigurationContent"   ServiceConnect => configuration::apply
        {audit("set modules"), throttle(Job)},
    GET    "/twins/{id}/configurations"                ServiceConnect => configuration::explain_device
        {own, throttle(Job)},
    GET    "/twins/{id}/modules/{mid}/configurations"  ServiceConnect => configuration::explain_module
        {own, throttle(Job)},
    GET    "/messages/events"                          ServiceConnect => event_stream::get
        {own},
    GET    "/messages/events/partitions/{p}"           ServiceConnect => event_page::get
        ["from" "value" "consumerGroup" "max" "wait"] {own},
    GET    "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::get
        {own},
    PUT    "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::put
        {own, audit("create consumer group")},
    DELETE "/messages/events/consumerGroups/{cg}"      ServiceConnect => consumer_group::delete
        {own, audit("delete consumer group")},
    GET    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ServiceConnect => checkpoint::get
        {own},
    PUT    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ServiceConnect => checkpoint::put
        {own},
    GET    "/$iothub/websocket"                        Tunnel         => web_socket::open,
    GET    "/$servicebus/websocket"                    Tunnel         => web_socket::open_for_readers,
    GET    "/bridges/{hub}/{node}/{stream}/{side}"     Tunnel         => bridge::open,
}
