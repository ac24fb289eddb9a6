//! The routes of IoT Hub, and those that Roost adds beside them.

use crate::route::row::routes;
use crate::route::{
    blob, bridge, bulk, checkpoint, command, configuration, connection, consumer_group, device,
    device_queue, devicebound, digital_twin, event_page, event_stream, feedback, file_notification,
    file_upload, job, job_link, keys, method, module, statistics, stream, telemetry, transfer_job,
    twin, twin_query, web_socket,
};

routes! {
    GET    "/devices"                                  ReadDevices    => device::list
        ["top"] {throttle(Registry)},
    POST   "/devices"                                  WriteDevices   => bulk::post
        {audit("bulk registry call"), throttle(Registry)},
    GET    "/devices/{id}"                             ReadDevices    => device::get
        {throttle(Registry)},
    PUT    "/devices/{id}"                             WriteDevices   => device::put
        {audit("create device"), audit_update("update device"), throttle(Registry)},
    DELETE "/devices/{id}"                             WriteDevices   => device::delete
        {audit("delete device"), bounds(Empty, Registry, Nothing)},
    GET    "/devices/{id}/modules"                     Modules(ReadDevices) => module::list
        {throttle(Registry)},
    GET    "/devices/{id}/modules/{mid}"               Modules(ReadDevices) => module::get
        {throttle(Registry)},
    PUT    "/devices/{id}/modules/{mid}"               Modules(WriteDevices) => module::put
        {audit("create module"), audit_update("update module"), throttle(Registry)},
    DELETE "/devices/{id}/modules/{mid}"               Modules(WriteDevices) => module::delete
        {audit("delete module"), bounds(Empty, Registry, Nothing)},
    GET    "/twins/{id}"                               ReadTwins      => twin::get_device
        {throttle(Twin)},
    PATCH  "/twins/{id}"                               WriteTwins     => twin::patch_device
        {throttle(Twin)},
    PUT    "/twins/{id}"                               WriteTwins     => twin::put_device
        {throttle(Twin)},
    GET    "/twins/{id}/modules/{mid}"                 ReadTwins      => twin::get_module
        {throttle(Twin)},
    PATCH  "/twins/{id}/modules/{mid}"                 WriteTwins     => twin::patch_module
        {throttle(Twin)},
    PUT    "/twins/{id}/modules/{mid}"                 WriteTwins     => twin::put_module
        {throttle(Twin)},
    POST   "/twins/{id}/methods"                       InvokeMethods  => method::invoke_device
        {throttle(Method)},
    POST   "/twins/{id}/modules/{mid}/methods"         InvokeMethods  => method::invoke_module
        {throttle(Method)},
    GET    "/digitaltwins/{id}"                        ReadTwins      => digital_twin::get
        {throttle(Twin)},
    PATCH  "/digitaltwins/{id}"                        WriteTwins     => digital_twin::patch
        {throttle(Twin)},
    POST   "/digitaltwins/{id}/commands/{command}"     InvokeMethods  => command::of_device
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {throttle(Method)},
    POST   "/digitaltwins/{id}/components/{component}/commands/{command}"
                                                       InvokeMethods  => command::of_component
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {throttle(Method)},
    POST   "/twins/{id}/streams/{name}"                OpenTunnels    => stream::request_device
        {audit("request device stream")},
    POST   "/twins/{id}/modules/{mid}/streams/{name}"  OpenTunnels    => stream::request_module
        {audit("request device stream")},
    GET    "/devices/{id}/connection"                  ReadDevices    => connection::device
        {own},
    GET    "/devices/{id}/modules/{mid}/connection"    ReadDevices    => connection::module
        {own},
    POST   "/devices/keys/regenerate"                  WriteDevices   => keys::regenerate
        {audit("regenerate device keys"), throttle(Registry)},
    GET    "/statistics/devices"                       ReadDevices    => statistics::devices,
    GET    "/statistics/service"                       ReadDevices    => statistics::service,
    POST   "/devices/query"                            ReadTwins      => twin_query::post
        {throttle(Query)},
    POST   "/devices/{id}/messages/events"             Device         => telemetry::post_device,
    POST   "/devices/{id}/modules/{mid}/messages/events"
                                                       Device         => telemetry::post_module,
    GET    "/devices/{id}/messages/devicebound"        Device         => devicebound::get
        ["iothub-messagelocktimeout"],
    DELETE "/devices/{id}/messages/devicebound/{lock}" Device         => devicebound::delete
        ["reject"] {bounds(Empty, Exempt, Nothing)},
    POST   "/devices/{id}/messages/devicebound/{lock}/abandon"
                                                       Device         => devicebound::abandon,
    POST   "/devices/{id}/messages/devicebound"        SendMessages   => devicebound::post
        {own, throttle(Message)},
    DELETE "/devices/{id}/commands"                    SendMessages   => device_queue::purge
        {bounds(Empty, Exempt, Nothing)},
    GET    "/devices/{id}/messages/queue"              ReadMessages   => device_queue::list
        ["after" "max"] {own},
    GET    "/devices/{id}/messages/deadletters"        ReadMessages   => device_queue::dead_letters
        ["after" "max"] {own},
    DELETE "/devices/{id}/messages/deadletters"        SendMessages   => device_queue::delete_all
        {own, bounds(Empty, Exempt, Nothing)},
    DELETE "/devices/{id}/messages/deadletters/{sequence}"
                                                       SendMessages   => device_queue::delete
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/devices/{id}/messages/deadletters/{sequence}/resubmit"
                                                       SendMessages   => device_queue::resubmit
        {own},
    GET    "/messages/serviceBound/feedback"           ReceiveFeedback => feedback::get,
    DELETE "/messages/serviceBound/feedback/{lock}"    ReceiveFeedback => feedback::delete
        {bounds(Empty, Exempt, Nothing)},
    POST   "/messages/serviceBound/feedback/{lock}/abandon"
                                                       ReceiveFeedback => feedback::abandon,
    POST   "/devices/{id}/files"                       Device         => file_upload::start,
    POST   "/devices/{id}/files/notifications"         Device         => file_upload::finish,
    POST   "/devices/{id}/files/notifications/{correlationId}"
                                                       Device         => file_upload::finish_named,
    PUT    "/files/{path}"                             File(WriteFiles) => blob::put
        ["sig" "comp" "blockid"],
    GET    "/files/{path}"                             File(ReadFiles) => blob::get
        ["sig" "comp" "blocklisttype"],
    HEAD   "/files/{path}"                             File(ReadFiles) => blob::head
        ["sig"],
    DELETE "/files/{path}"                             File(WriteFiles) => blob::delete
        {audit("delete file"), bounds(Empty, Exempt, Nothing)},
    GET    "/messages/serviceBound/fileNotifications"  ReceiveFileNotifications => file_notification::get,
    DELETE "/messages/serviceBound/fileNotifications/{lock}"
                                                       ReceiveFileNotifications => file_notification::delete
        {bounds(Empty, Exempt, Nothing)},
    POST   "/messages/serviceBound/fileNotifications/{lock}/abandon"
                                                       ReceiveFileNotifications => file_notification::abandon,
    GET    "/jobs/v2/query"                            ReadJobs       => job::list
        ["jobType" "jobStatus"] {throttle(Job)},
    GET    "/jobs/v2/{id}"                             ReadJobs       => job::get
        {throttle(Job)},
    PUT    "/jobs/v2/{id}"                             WriteJobs      => job::put
        ["dryRun"] {audit("create job"), throttle(Job)},
    POST   "/jobs/v2/{id}/cancel"                      WriteJobs      => job::cancel
        {audit("cancel job"), throttle(Job)},
    POST   "/jobs/v2/{id}/pause"                       WriteJobs      => job::pause
        {own, audit("pause job"), throttle(Job)},
    POST   "/jobs/v2/{id}/resume"                      WriteJobs      => job::resume
        {own, audit("resume job"), throttle(Job)},
    GET    "/devices/{id}/jobs/{jobId}/files/{path}"   Device         => job_link::device
        {own},
    GET    "/devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}"
                                                       Device         => job_link::module
        {own},
    POST   "/jobs/create"                              ExportDevices  => transfer_job::create
        {audit("create import or export job"), throttle(Job)},
    GET    "/jobs"                                     ReadDevices    => transfer_job::list
        {throttle(Job)},
    GET    "/jobs/{id}"                                ReadDevices    => transfer_job::get
        {throttle(Job)},
    DELETE "/jobs/{id}"                                WriteDevices   => transfer_job::cancel
        {audit("cancel job"), bounds(Empty, Job, Nothing)},
    GET    "/configurations"                           ReadConfigurations => configuration::list
        ["top"] {throttle(Job)},
    POST   "/configurations/testQueries"               ReadConfigurations => configuration::test_queries
        {throttle(Job)},
    GET    "/configurations/{id}"                      ReadConfigurations => configuration::get
        {throttle(Job)},
    PUT    "/configurations/{id}"                      WriteConfigurations => configuration::put
        ["dryRun"] {audit("put configuration"), throttle(Job)},
    DELETE "/configurations/{id}"                      WriteConfigurations => configuration::delete
        ["removeSettings"] {audit("delete configuration"), bounds(Empty, Job, Nothing)},
    POST   "/devices/{id}/applyConfigurationContent"   WriteConfigurations => configuration::apply
        {audit("set modules"), throttle(Job)},
    GET    "/twins/{id}/configurations"                ReadConfigurations => configuration::explain_device
        {own, throttle(Job)},
    GET    "/twins/{id}/modules/{mid}/configurations"  ReadConfigurations => configuration::explain_module
        {own, throttle(Job)},
    GET    "/messages/events"                          ReadEvents     => event_stream::get
        {own},
    GET    "/messages/events/partitions/{p}"           ReadEvents     => event_page::get
        ["from" "value" "consumerGroup" "max" "wait"] {own},
    GET    "/messages/events/consumerGroups/{cg}"      ReadEvents     => consumer_group::get
        {own},
    PUT    "/messages/events/consumerGroups/{cg}"      WriteConsumerGroups => consumer_group::put
        {own, audit("create consumer group")},
    DELETE "/messages/events/consumerGroups/{cg}"      WriteConsumerGroups => consumer_group::delete
        {own, audit("delete consumer group"), bounds(Empty, Exempt, Nothing)},
    GET    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ReadEvents     => checkpoint::get
        {own},
    PUT    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ConsumeEvents  => checkpoint::put
        {own},
    GET    "/$iothub/websocket"                        Tunnel         => web_socket::open,
    GET    "/$servicebus/websocket"                    Tunnel         => web_socket::open_for_readers,
    GET    "/bridges/{hub}/{node}/{stream}/{side}"     Tunnel         => bridge::open,
}
