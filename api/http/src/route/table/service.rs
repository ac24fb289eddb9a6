//! The routes of IoT Hub, and those that Roost adds beside them.

use crate::route::row::routes;
use crate::route::{
    blob, bridge, bulk, checkpoint, command, configuration, connection, consumer_group, device,
    device_queue, devicebound, digital_twin, event_page, event_stream, feedback, file_notification,
    file_upload, job, job_link, kafka_group, keys, method, module, statistics, stream, telemetry,
    transfer_job, twin, twin_query, web_socket,
};

routes! {
    GET    "/devices"                                  ReadDevices    => device::list
        ["top"] {bounds(NoBody, Registry, NoGrowth)},
    POST   "/devices"                                  WriteDevices   => bulk::post
        {audit("bulk registry call"), bounds(Buffered, Registry, Identities)},
    GET    "/devices/{id}"                             ReadDevices    => device::get
        {own_device, bounds(NoBody, Registry, NoGrowth)},
    PUT    "/devices/{id}"                             WriteDevices   => device::put
        {audit("create device"), audit_update("update device"), bounds(Buffered, Registry, Identities)},
    DELETE "/devices/{id}"                             WriteDevices   => device::delete
        {audit("delete device"), bounds(NoBody, Registry, NoGrowth)},
    GET    "/devices/{id}/modules"                     Modules(ReadDevices) => module::list
        {own_device, bounds(NoBody, Registry, NoGrowth)},
    GET    "/devices/{id}/modules/{mid}"               Modules(ReadDevices) => module::get
        {own_device, bounds(NoBody, Registry, NoGrowth)},
    PUT    "/devices/{id}/modules/{mid}"               Modules(WriteDevices) => module::put
        {audit("create module"), audit_update("update module"), bounds(Buffered, Registry, Identities)},
    DELETE "/devices/{id}/modules/{mid}"               Modules(WriteDevices) => module::delete
        {audit("delete module"), bounds(NoBody, Registry, NoGrowth)},
    GET    "/twins/{id}"                               ReadTwins      => twin::get_device
        {own_device, bounds(NoBody, Twin, NoGrowth)},
    PATCH  "/twins/{id}"                               WriteTwins     => twin::patch_device
        {own_device, bounds(Buffered, Twin, Identities)},
    PUT    "/twins/{id}"                               WriteTwins     => twin::put_device
        {bounds(Buffered, Twin, Identities)},
    GET    "/twins/{id}/modules/{mid}"                 ReadTwins      => twin::get_module
        {own_device, bounds(NoBody, Twin, NoGrowth)},
    PATCH  "/twins/{id}/modules/{mid}"                 WriteTwins     => twin::patch_module
        {own_device, bounds(Buffered, Twin, Identities)},
    PUT    "/twins/{id}/modules/{mid}"                 WriteTwins     => twin::put_module
        {bounds(Buffered, Twin, Identities)},
    POST   "/twins/{id}/methods"                       InvokeMethods  => method::invoke_device
        {own_device, direct_method, bounds(Buffered, Method, NoGrowth)},
    POST   "/twins/{id}/modules/{mid}/methods"         InvokeMethods  => method::invoke_module
        {own_device, direct_method, bounds(Buffered, Method, NoGrowth)},
    GET    "/digitaltwins/{id}"                        ReadTwins      => digital_twin::get
        {bounds(NoBody, Twin, NoGrowth)},
    PATCH  "/digitaltwins/{id}"                        WriteTwins     => digital_twin::patch
        {bounds(Buffered, Twin, Identities)},
    POST   "/digitaltwins/{id}/commands/{command}"     InvokeMethods  => command::of_device
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {bounds(Buffered, Method, NoGrowth)},
    POST   "/digitaltwins/{id}/components/{component}/commands/{command}"
                                                       InvokeMethods  => command::of_component
        ["connectTimeoutInSeconds" "responseTimeoutInSeconds"] {bounds(Buffered, Method, NoGrowth)},
    POST   "/twins/{id}/streams/{name}"                OpenTunnels    => stream::request_device
        {audit("request device stream"), bounds(Buffered, Unthrottled, Tunnels)},
    POST   "/twins/{id}/modules/{mid}/streams/{name}"  OpenTunnels    => stream::request_module
        {audit("request device stream"), bounds(Buffered, Unthrottled, Tunnels)},
    GET    "/devices/{id}/connection"                  ReadDevices    => connection::device
        {own_device, extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/devices/{id}/modules/{mid}/connection"    ReadDevices    => connection::module
        {own_device, extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/devices/keys/regenerate"                  WriteDevices   => keys::regenerate
        {audit("regenerate device keys"), bounds(Buffered, Registry, NoGrowth)},
    GET    "/statistics/devices"                       ReadDevices    => statistics::devices
        {bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/statistics/service"                       ReadDevices    => statistics::service
        {or_right(SERVICE_CONNECT), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/devices/query"                            ReadTwins      => twin_query::post
        {own_devices, or_right(REGISTRY_READ), bounds(Buffered, Query, NoGrowth)},
    POST   "/devices/{id}/messages/events"             Device         => telemetry::post_device
        {bounds(Buffered, PerItem, Messages)},
    POST   "/devices/{id}/modules/{mid}/messages/events"
                                                       Device         => telemetry::post_module
        {bounds(Buffered, PerItem, Messages)},
    GET    "/devices/{id}/messages/devicebound"        Device         => devicebound::get
        ["iothub-messagelocktimeout"] {bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/devices/{id}/messages/devicebound/{lock}" Device         => devicebound::delete
        ["reject"] {bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/devices/{id}/messages/devicebound/{lock}/abandon"
                                                       Device         => devicebound::abandon
        {bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/devices/{id}/messages/devicebound"        SendMessages   => devicebound::post
        {own_device, extension, bounds(Buffered, Message, Queue)},
    DELETE "/devices/{id}/commands"                    SendMessages   => device_queue::purge
        {bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/devices/{id}/messages/queue"              ReadMessages   => device_queue::list
        ["after" "max"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/devices/{id}/messages/deadletters"        ReadMessages   => device_queue::dead_letters
        ["after" "max"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/devices/{id}/messages/deadletters"        SendMessages   => device_queue::delete_all
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/devices/{id}/messages/deadletters/{sequence}"
                                                       SendMessages   => device_queue::delete
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/devices/{id}/messages/deadletters/{sequence}/resubmit"
                                                       SendMessages   => device_queue::resubmit
        {extension, bounds(Buffered, Message, Queue)},
    GET    "/messages/serviceBound/feedback"           ReceiveFeedback => feedback::get
        {bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/messages/serviceBound/feedback/{lock}"    ReceiveFeedback => feedback::delete
        {bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/messages/serviceBound/feedback/{lock}/abandon"
                                                       ReceiveFeedback => feedback::abandon
        {bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/devices/{id}/files"                       Device         => file_upload::start
        {bounds(Buffered, Unthrottled, Files)},
    POST   "/devices/{id}/files/notifications"         Device         => file_upload::finish
        {bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/devices/{id}/files/notifications/{correlationId}"
                                                       Device         => file_upload::finish_named
        {bounds(Buffered, Unthrottled, NoGrowth)},
    PUT    "/files/{path}"                             File(WriteFiles) => blob::put
        ["sig" "comp" "blockid"] {bounds(Streamed, Unthrottled, Files)},
    GET    "/files/{path}"                             File(ReadFiles) => blob::get
        ["sig" "comp" "blocklisttype"] {bounds(NoBody, Unthrottled, NoGrowth)},
    HEAD   "/files/{path}"                             File(ReadFiles) => blob::head
        ["sig"] {bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/files/{path}"                             File(WriteFiles) => blob::delete
        {audit("delete file"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/messages/serviceBound/fileNotifications"  ReceiveFileNotifications => file_notification::get
        {bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/messages/serviceBound/fileNotifications/{lock}"
                                                       ReceiveFileNotifications => file_notification::delete
        {bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/messages/serviceBound/fileNotifications/{lock}/abandon"
                                                       ReceiveFileNotifications => file_notification::abandon
        {bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/jobs/v2/query"                            ReadJobs       => job::list
        ["jobType" "jobStatus"] {bounds(NoBody, Job, NoGrowth)},
    GET    "/jobs/v2/{id}"                             ReadJobs       => job::get
        {bounds(NoBody, Job, NoGrowth)},
    PUT    "/jobs/v2/{id}"                             WriteJobs      => job::put
        ["dryRun"] {audit("create job"), bounds(Buffered, Job, Jobs)},
    POST   "/jobs/v2/{id}/cancel"                      WriteJobs      => job::cancel
        {audit("cancel job"), bounds(Buffered, Job, NoGrowth)},
    POST   "/jobs/v2/{id}/pause"                       WriteJobs      => job::pause
        {extension, audit("pause job"), bounds(Buffered, Job, NoGrowth)},
    POST   "/jobs/v2/{id}/resume"                      WriteJobs      => job::resume
        {extension, audit("resume job"), bounds(Buffered, Job, NoGrowth)},
    GET    "/devices/{id}/jobs/{jobId}/files/{path}"   Device         => job_link::device
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}"
                                                       Device         => job_link::module
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/jobs/create"                              ExportDevices  => transfer_job::create
        {audit("create import or export job"), bounds(Buffered, Job, Jobs)},
    GET    "/jobs"                                     ReadDevices    => transfer_job::list
        {bounds(NoBody, Job, NoGrowth)},
    GET    "/jobs/{id}"                                ReadDevices    => transfer_job::get
        {bounds(NoBody, Job, NoGrowth)},
    DELETE "/jobs/{id}"                                WriteDevices   => transfer_job::cancel
        {audit("cancel job"), bounds(NoBody, Job, NoGrowth)},
    GET    "/configurations"                           ReadConfigurations => configuration::list
        ["top"] {bounds(NoBody, Job, NoGrowth)},
    POST   "/configurations/testQueries"               ReadConfigurations => configuration::test_queries
        {bounds(Buffered, Job, NoGrowth)},
    GET    "/configurations/{id}"                      ReadConfigurations => configuration::get
        {bounds(NoBody, Job, NoGrowth)},
    PUT    "/configurations/{id}"                      WriteConfigurations => configuration::put
        ["dryRun"] {audit("put configuration"), bounds(Buffered, Job, Documents)},
    DELETE "/configurations/{id}"                      WriteConfigurations => configuration::delete
        ["removeSettings"] {audit("delete configuration"), bounds(NoBody, Job, NoGrowth)},
    POST   "/devices/{id}/applyConfigurationContent"   WriteConfigurations => configuration::apply
        {audit("set modules"), bounds(Buffered, Job, Identities)},
    GET    "/twins/{id}/configurations"                ReadConfigurations => configuration::explain_device
        {extension, bounds(NoBody, Job, NoGrowth)},
    GET    "/twins/{id}/modules/{mid}/configurations"  ReadConfigurations => configuration::explain_module
        {extension, bounds(NoBody, Job, NoGrowth)},
    GET    "/messages/events"                          ReadEvents     => event_stream::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/messages/events/partitions/{p}"           ReadEvents     => event_page::get
        ["from" "value" "consumerGroup" "max" "wait"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/messages/events/consumerGroups/{cg}"      ReadEvents     => consumer_group::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/messages/events/consumerGroups/{cg}"      WriteConsumerGroups => consumer_group::put
        {extension, audit("create consumer group"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/messages/events/consumerGroups/{cg}"      WriteConsumerGroups => consumer_group::delete
        {extension, audit("delete consumer group"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ReadEvents     => checkpoint::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/messages/events/consumerGroups/{cg}/partitions/{p}/checkpoint"
                                                       ConsumeEvents  => checkpoint::put
        {extension, bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/messages/events/kafkaGroups"              ReadEvents     => kafka_group::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/messages/events/kafkaGroups/{group}"      ReadEvents     => kafka_group::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/messages/events/kafkaGroups/{group}"      WriteConsumerGroups => kafka_group::delete
        {extension, audit("delete Kafka group"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/messages/events/kafkaGroups/{group}/reset"
                                                       WriteConsumerGroups => kafka_group::reset
        {extension, audit("reset Kafka group"), bounds(Buffered, Unthrottled, KafkaGroups)},
    GET    "/$iothub/websocket"                        Tunnel         => web_socket::open
        {bounds(Streamed, PerItem, NoGrowth)},
    GET    "/$servicebus/websocket"                    Tunnel         => web_socket::open_for_readers
        {bounds(Streamed, Unthrottled, NoGrowth)},
    GET    "/bridges/{hub}/{node}/{stream}/{side}"     Tunnel         => bridge::open
        {bounds(Streamed, Unthrottled, NoGrowth)},
}
