//! Integration tests with real nodes, sockets and SDKs.
//!
//! `fixture` starts one cluster for all tests of this binary. Each test has devices of its own, so they
//! run side by side. Tests that kill nodes or change settings start clusters of their own.

mod amqp;
mod archive_store;
mod c2d;
mod cli;
mod dashboard;
mod dev;
mod device_actors;
mod drain;
mod edge;
mod errors;
mod examples;
mod failover;
mod files;
mod fixture;
mod full_disks;
mod healing;
mod http;
mod hubs;
mod jobs;
mod kafka;
mod limits;
mod logging;
mod manual;
mod monitor;
mod mqtt;
mod operations;
mod overload;
mod package;
mod plain;
mod point_in_time;
mod provisioning;
mod queries;
mod registry;
mod released;
mod restart_check;
mod routes;
mod sdk;
mod security;
mod setup;
mod standby;
mod streams;

use roost_house as house;
