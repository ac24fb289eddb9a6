//! The routes of plain MQTT: profiles, logins and retained messages.

mod login;
mod profile;
mod retained;
mod subscriptions;

use super::row::routes;

routes! {
    GET    "/admin/profiles"                           ReadDevices    => profile::list
        {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/profiles/{name}"                    ReadDevices    => profile::get
        {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/profiles/{name}"                    ManageHub      => profile::put
        {extension, audit("put profile"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/profiles/{name}"                    ManageHub      => profile::delete
        {extension, audit("delete profile"), bounds(Empty, Exempt, Nothing)},
    GET    "/devices/{id}/mqtt"                        ReadDevices    => login::get
        {extension, bounds(Empty, Registry, Nothing)},
    PUT    "/devices/{id}/mqtt"                        WriteDevices   => login::put
        {extension, bounds(Buffered, Registry, Identities), audit("set MQTT login")},
    GET    "/devices/{id}/mqtt/subscriptions"          ReadDevices    => subscriptions::list
        {extension, bounds(Empty, Registry, Nothing)},
    GET    "/messages/retained"                        ReadEvents     => retained::list
        ["filter" "after" "max"] {extension, bounds(Empty, Query, Nothing)},
    DELETE "/messages/retained"                        SendMessages   => retained::delete
        ["topic"] {extension, audit("delete retained message"), bounds(Empty, Exempt, Nothing)},
}
