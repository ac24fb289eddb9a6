//! The routes of plain MQTT: profiles, logins and retained messages.

use super::row::routes;

routes! {}
