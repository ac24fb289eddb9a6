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
        {extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/history"      ReadTwins => history::list ["rule" "device" "from" "to" "max" "cursor"]
        {extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/rules"        ReadTwins => rule::list {extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/rules/{name}" ReadTwins => rule::get {extension, bounds(NoBody, Query, NoGrowth)},
    PUT    "/alarms/rules/{name}" WriteConfigurations => rule::put ["dryRun"]
        {extension, audit("put alarm rule"), bounds(Buffered, Query, Documents)},
    DELETE "/alarms/rules/{name}" WriteConfigurations => rule::delete
        {extension, audit("delete alarm rule"), bounds(NoBody, Query, NoGrowth)},
    POST   "/alarms/rules/{name}/devices/{id}/acknowledge" WriteTwins => open::acknowledge ["since"]
        {extension, audit("acknowledge alarm"), bounds(NoBody, Query, NoGrowth)},
}
