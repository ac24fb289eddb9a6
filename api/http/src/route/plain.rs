//! The routes of plain MQTT: profiles, logins and retained messages.

mod login;
mod profile;
mod retained;
mod subscriptions;

use super::row::routes;

routes! {
    GET    "/admin/profiles"                           ReadDevices    => profile::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/profiles/{name}"                    ReadDevices    => profile::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/profiles/{name}"                    ManageHub      => profile::put
        {extension, audit("put profile"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/profiles/{name}"                    ManageHub      => profile::delete
        {extension, audit("delete profile"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/devices/{id}/mqtt"                        ReadDevices    => login::get
        {extension, bounds(NoBody, Registry, NoGrowth)},
    PUT    "/devices/{id}/mqtt"                        WriteDevices   => login::put
        {extension, bounds(Buffered, Registry, Identities), audit("set MQTT login")},
    GET    "/devices/{id}/mqtt/subscriptions"          ReadDevices    => subscriptions::list
        {extension, bounds(NoBody, Registry, NoGrowth)},
    GET    "/messages/retained"                        ReadEvents     => retained::list
        ["filter" "after" "max"] {extension, bounds(NoBody, Query, NoGrowth)},
    DELETE "/messages/retained"                        SendMessages   => retained::delete
        ["topic"] {extension, audit("delete retained message"), bounds(NoBody, Unthrottled, NoGrowth)},
}
