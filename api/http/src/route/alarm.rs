//! The routes of alarms and their rules.

mod document;
mod filter;
mod history;
mod open;
mod request;
mod rule;
mod warnings;

use super::row::routes;

routes! {
    GET    "/alarms"              ReadTwins => open::list ["rule" "device" "max" "cursor"]
        {extension, bounds(Empty, Query, Nothing)},
    GET    "/alarms/history"      ReadTwins => history::list ["rule" "device" "from" "to" "max" "cursor"]
        {extension, bounds(Empty, Query, Nothing)},
    GET    "/alarms/rules"        ReadTwins => rule::list {extension, bounds(Empty, Query, Nothing)},
    GET    "/alarms/rules/{name}" ReadTwins => rule::get {extension, bounds(Empty, Query, Nothing)},
    PUT    "/alarms/rules/{name}" WriteConfigurations => rule::put ["dryRun"]
        {extension, audit("put alarm rule"), bounds(Buffered, Query, Documents)},
    DELETE "/alarms/rules/{name}" WriteConfigurations => rule::delete
        {extension, audit("delete alarm rule"), bounds(Empty, Query, Nothing)},
    POST   "/alarms/rules/{name}/devices/{id}/acknowledge" WriteTwins => open::acknowledge ["since"]
        {extension, audit("acknowledge alarm"), bounds(Empty, Query, Nothing)},
}
