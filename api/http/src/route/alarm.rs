//! The routes of alarms and their rules.

mod action;
mod coverage;
mod document;
mod filter;
mod history;
mod mute;
mod open;
mod request;
mod rule;
mod sources;
mod warnings;

use super::row::routes;

routes! {
    GET    "/alarms"              ReadTwins => open::list
        ["rule" "device" "devicePrefix" "order" "acknowledged" "severity" "latest" "max" "cursor"]
        {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/history"      ReadTwins => history::list ["rule" "device" "devicePrefix" "from" "to" "max" "cursor"]
        {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/rules"        ReadTwins => rule::list {extension, bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/rules/{name}" ReadTwins => rule::get {extension, bounds(NoBody, Query, NoGrowth)},
    PUT    "/alarms/rules/{name}" WriteConfigurations => rule::put ["dryRun"]
        {extension, audit("put alarm rule"), bounds(Buffered, Query, Documents)},
    DELETE "/alarms/rules/{name}" WriteConfigurations => rule::delete
        {extension, audit("delete alarm rule"), bounds(NoBody, Query, NoGrowth)},
    POST   "/alarms/rules/{name}/devices/{id}/acknowledge" WriteTwins => open::acknowledge ["since"]
        {own_device, extension, audit("acknowledge alarm"), bounds(NoBody, Query, NoGrowth)},
    GET    "/alarms/rules/{name}/unjudged" ReadTwins => coverage::unjudged
        ["max" "cursor"] {extension, bounds(NoBody, Query, NoGrowth)},
    POST   "/alarms/rules/{name}/raise" WriteConfigurations => coverage::raise
        {extension, audit("raise existing alarms"), bounds(NoBody, Query, NoGrowth)},
    POST   "/alarms/acknowledge" WriteTwins => action::acknowledge
        {own_devices, extension, audit("acknowledge alarms"), bounds(Buffered, Query, NoGrowth)},
    POST   "/alarms/clear" WriteTwins => action::clear
        {own_devices, extension, audit("clear alarms"), bounds(Buffered, Query, NoGrowth)},
    POST   "/alarms/notes" WriteTwins => action::add_note
        {own_devices, extension, audit("add note to alarms"), bounds(Buffered, Query, NoGrowth)},
    GET    "/alarms/mutes" ReadTwins => mute::list
        {own_devices, extension, bounds(NoBody, Query, NoGrowth)},
    POST   "/alarms/mutes" WriteTwins => mute::create
        {own_devices, extension, audit("mute alarms"), bounds(Buffered, Query, Documents)},
    DELETE "/alarms/mutes/{id}" WriteTwins => mute::delete
        {own_devices, extension, audit("unmute alarms"), bounds(NoBody, Query, NoGrowth)},
}
