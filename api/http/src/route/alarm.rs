//! The routes of alarms for silent devices.

mod open;
mod rule;

use super::row::routes;

routes! {
    GET    "/alarms"              ReadTwins => open::list ["rule" "device" "max" "cursor"]
        {extension, bounds(Empty, Query, Nothing)},
    GET    "/alarms/rules"        ReadTwins => rule::list {extension, bounds(Empty, Query, Nothing)},
    GET    "/alarms/rules/{name}" ReadTwins => rule::get {extension, bounds(Empty, Query, Nothing)},
    PUT    "/alarms/rules/{name}" WriteConfigurations => rule::put
        {extension, audit("put alarm rule"), bounds(Buffered, Query, Documents)},
    DELETE "/alarms/rules/{name}" WriteConfigurations => rule::delete
        {extension, audit("delete alarm rule"), bounds(Empty, Query, Nothing)},
}
