//! The routes of plain MQTT: profiles, logins and retained messages.

mod login;
mod profile;
mod retained;
mod subscriptions;

use super::row::routes;

routes! {
    GET    "/admin/profiles"                           ReadDevices    => profile::list
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/profiles/{name}"                    ReadDevices    => profile::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/profiles/{name}"                    ManageHub      => profile::put
        {own, audit("put profile"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/profiles/{name}"                    ManageHub      => profile::delete
        {own, audit("delete profile"), bounds(Empty, Exempt, Nothing)},
    GET    "/devices/{id}/mqtt"                        ReadDevices    => login::get
        {own, bounds(Empty, Registry, Nothing)},
    PUT    "/devices/{id}/mqtt"                        WriteDevices   => login::put
        {own, bounds(Buffered, Registry, Identities), audit("set MQTT login")},
    GET    "/devices/{id}/mqtt/subscriptions"          ReadDevices    => subscriptions::list
        {own, bounds(Empty, Registry, Nothing)},
    GET    "/messages/retained"                        ReadEvents     => retained::list
        ["filter" "after" "max"] {own, bounds(Empty, Query, Nothing)},
    DELETE "/messages/retained"                        SendMessages   => retained::delete
        ["topic"] {own, audit("delete retained message"), bounds(Empty, Exempt, Nothing)},
}
