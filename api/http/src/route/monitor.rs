//! The routes of monitoring: the feed of operations, the merged event stream, consumer lag and the overview.

mod decoder;
mod device_telemetry;
mod feed;
mod fleet;
mod lag;
mod limits;
mod measurement;
mod merged;
mod outages;
mod overview;
mod parameters;
mod problems;
mod readings;
mod report;
mod samples;
mod summaries;
mod telemetry;

use roost_monitor::MonitorError;

use super::row::routes;
use crate::error::ApiError;

routes! {
    GET "/devices/{id}/telemetry" ReadEvents => device_telemetry::device_page
        ["from" "to" "order" "max" "source" "cursor" "fields"] {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/telemetry/latest" ReadEvents => device_telemetry::device_latest
        {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/telemetry/series" ReadEvents => device_telemetry::device_series
        ["field" "from" "to" "step" "aggregate" "paged" "cursor"] {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/readings" ReadEvents => readings::page
        ["measurement" "from" "to" "step" "aggregate" "timeZone" "cursor"] {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/readings" ReadTwins => report::get
        ["measurement" "aggregate" "step" "from" "to" "timeZone" "where" "device" "by"]
        {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/modules/{mid}/telemetry" ReadEvents => device_telemetry::module_page
        ["from" "to" "order" "max" "source" "cursor" "fields"] {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/modules/{mid}/telemetry/latest" ReadEvents => device_telemetry::module_latest
        {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/devices/{id}/modules/{mid}/telemetry/series" ReadEvents => device_telemetry::module_series
        ["field" "from" "to" "step" "aggregate" "paged" "cursor"] {own_device, extension, bounds(NoBody, Query, NoGrowth)},
    GET "/admin/events"           ReadDevices    => feed::get
        ["device" "category" "level" "text" "from" "last" "cursor" "rate" "max" "wait"]
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/admin/overview"         ReadDevices    => overview::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/admin/overview/history" ReadDevices    => samples::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/admin/outages"          ReadDevices    => outages::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/admin/problems"         ReadDevices    => problems::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/admin/limits"           ReadDevices    => limits::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/messages/events/merged" ReadEvents     => telemetry::get
        ["device" "source" "partition" "text" "from" "last" "cursor" "rate" "max" "wait"]
        {own_device, extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET "/messages/events/lag"    ReadEvents     => lag::get ["consumerGroup"]
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/fleet/values" ReadTwins => fleet::values
        ["field" "measurement" "where" "device" "alarms" "sort" "descending" "max" "cursor"]
        {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/fleet/fields" ReadTwins => fleet::fields
        ["where"] {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/measurements"        ReadTwins => measurement::list {any_customer, extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/measurements/{name}" ReadTwins => measurement::get {any_customer, extension, bounds(NoBody, Query, NoGrowth)},
    PUT    "/measurements/{name}" WriteConfigurations => measurement::put ["dryRun" "like" "force" "relabel"]
        {extension, audit("put measurement"), bounds(Buffered, Query, Documents)},
    DELETE "/measurements/{name}" WriteConfigurations => measurement::delete ["force"]
        {extension, audit("delete measurement"), bounds(NoBody, Query, NoGrowth)},
    GET    "/measurements/{name}/summaries" ReadTwins => summaries::status {extension, bounds(NoBody, Query, NoGrowth)},
    DELETE "/measurements/{name}/summaries" WriteConfigurations => summaries::forget ["device" "from" "to"]
        {extension, audit("forget summaries"), bounds(NoBody, Query, NoGrowth)},
    GET    "/decoders"        ReadTwins => decoder::list {extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/decoders/{name}" ReadTwins => decoder::get {extension, bounds(NoBody, Query, NoGrowth)},
    PUT    "/decoders/{name}" WriteConfigurations => decoder::put ["dryRun" "force"]
        {extension, audit("put decoder"), bounds(Buffered, Query, Documents)},
    DELETE "/decoders/{name}" WriteConfigurations => decoder::delete ["force"]
        {extension, audit("delete decoder"), bounds(NoBody, Query, NoGrowth)},
}

impl From<MonitorError> for ApiError {
    fn from(error: MonitorError) -> Self {
        ApiError::from_lower(error.code(), error)
    }
}
