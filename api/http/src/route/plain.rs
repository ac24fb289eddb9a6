//! The routes of plain MQTT: profiles, logins and retained messages.

mod login;
mod profile;
mod retained;

use super::row::routes;

routes! {
    GET    "/admin/profiles"                           ReadDevices    => profile::list {own},
    GET    "/admin/profiles/{name}"                    ReadDevices    => profile::get {own},
    PUT    "/admin/profiles/{name}"                    ManageHub      => profile::put
        {own, audit("put profile")},
    DELETE "/admin/profiles/{name}"                    ManageHub      => profile::delete
        {own, audit("delete profile"), bounds(Empty, Exempt, Nothing)},
    GET    "/devices/{id}/mqtt"                        ReadDevices    => login::get
        {own, throttle(Registry)},
    PUT    "/devices/{id}/mqtt"                        WriteDevices   => login::put
        {own, throttle(Registry), audit("set MQTT login")},
    GET    "/messages/retained"                        ReadEvents     => retained::list
        ["filter" "after" "max"] {own, throttle(Query)},
    DELETE "/messages/retained"                        SendMessages   => retained::delete
        ["topic"] {own, audit("delete retained message"), bounds(Empty, Exempt, Nothing)},
}
