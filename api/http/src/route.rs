//! Every route of the hub, in one table per feature area. The router, the guard, the audit log and the OpenAPI
//! document read these tables and nothing else, so a route can be neither reached nor documented without its row.
//!
//! Each file has the handlers of one resource, with their part of the OpenAPI document. `openapi/operation.rs` lists
//! what an annotation can omit.

mod admin;
mod alarm;
mod authority;
pub(crate) mod backup;
mod blob;
mod bridge;
mod bulk;
mod checkpoint;
mod command;
mod configuration;
mod connection;
mod connection_info;
mod consumer_group;
mod device;
mod device_queue;
mod devicebound;
mod digital_twin;
mod endpoint_test;
mod event_page;
mod event_stream;
mod feedback;
mod file;
mod file_notification;
mod file_status;
mod file_upload;
mod gateway;
mod hub;
mod hub_certificate;
mod job;
mod job_link;
mod kafka_group;
mod keys;
pub(crate) mod method;
mod module;
pub(crate) mod monitor;
mod oidc;
mod plain;
mod policy;
mod provisioning;
mod route_test;
mod routing;
mod routing_dead_letters;
mod routing_health;
mod row;
mod slot;
mod sorted_page;
mod standby;
mod statistics;
mod stream;
mod table;
mod telemetry;
mod transfer;
mod transfer_job;
mod twin;
mod twin_query;
mod web_socket;
mod whoami;

pub(crate) use self::row::{Access, Reach, Route};

/// Returns the rows of all tables.
pub(crate) fn all() -> impl Iterator<Item = &'static Route> {
    let tables = [
        table::service::ROUTES,
        table::hub::ROUTES,
        gateway::ROUTES,
        admin::ROUTES,
        alarm::ROUTES,
        monitor::ROUTES,
        oidc::ROUTES,
        plain::ROUTES,
        provisioning::ROUTES,
    ];
    tables.into_iter().flatten()
}

/// Returns the OpenAPI operations of all tables, with the schemas that they refer to.
#[cfg(test)]
pub(crate) fn operations() -> [utoipa::openapi::OpenApi; 9] {
    use utoipa::OpenApi as _;
    [
        table::service::Operations::openapi(),
        table::hub::Operations::openapi(),
        gateway::Operations::openapi(),
        admin::Operations::openapi(),
        alarm::Operations::openapi(),
        monitor::Operations::openapi(),
        oidc::Operations::openapi(),
        plain::Operations::openapi(),
        provisioning::Operations::openapi(),
    ]
}
