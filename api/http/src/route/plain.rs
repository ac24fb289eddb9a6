//! The routes of plain MQTT: profiles, logins and retained messages.

mod login;
mod profile;
mod retained;

use super::row::routes;

routes! {
    GET    "/admin/profiles"                           RegistryRead   => profile::list {own},
    GET    "/admin/profiles/{name}"                    RegistryRead   => profile::get {own},
    PUT    "/admin/profiles/{name}"                    Owner          => profile::put
        {own, audit("put profile")},
    DELETE "/admin/profiles/{name}"                    Owner          => profile::delete
        {own, audit("delete profile")},
    GET    "/devices/{id}/mqtt"                        RegistryRead   => login::get
        {own, throttle(Registry)},
    PUT    "/devices/{id}/mqtt"                        RegistryWrite  => login::put
        {own, throttle(Registry), audit("set MQTT login")},
    GET    "/messages/retained"                        ServiceConnect => retained::list
        ["filter" "after" "max"] {own, throttle(Query)},
    DELETE "/messages/retained"                        ServiceConnect => retained::delete
        ["topic"] {own, audit("delete retained message")},
}
