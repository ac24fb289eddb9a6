//! `roost-load`: a load generator for local MQTT brokers and hubs. It also measures cloud-to-device messages, AMQP, the
//! effect of maximum-size requests on other clients, and large fleets under failures.
//!
//! ```text
//! options ─► specs (credentials, topics) ─► connections at a bounded rate ─► closed loop | open loop | idle
//!                                                                                   │
//!                                         one JSON line or a table ◄── measurement ◄┘
//! ```
//!
//! Only loopback addresses are accepted as targets; anything else is refused before a socket is opened.

mod amqp;
mod backfill;
mod closed_loop;
mod cluster;
mod commands;
mod connect;
mod etcd;
mod fleet;
mod idle;
mod in_flight;
mod kafka;
mod measurement;
mod methods;
mod neighbours;
mod open_loop;
mod options;
mod pacer;
mod process;
mod provision;
mod publish;
mod refusals;
mod register;
mod report;
mod seat;
mod sensor;
mod service_twins;
mod shares;
mod soak;
mod subscriber;
mod sustained;
mod targets;
mod twins;
mod visits;

use clap::Parser;

use options::{Action, Options};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let action = Options::parse().action;
    let prints_figures = !matches!(
        action,
        Action::Backfill(_) | Action::Readings(_) | Action::FleetWorker
    );
    if cfg!(debug_assertions) && prints_figures {
        eprintln!("warning: this is a development build; measure with `make build`");
    }
    match action {
        Action::Publish(options) => publish::run(&options).await,
        Action::Sustained(options) => sustained::run(&options).await,
        Action::Backfill(options) => backfill::run(&options),
        Action::Readings(options) => backfill::print(&options),
        Action::Idle(options) => idle::run(&options).await,
        Action::Commands(options) => commands::run(&options).await,
        Action::Twins(options) => twins::run(&options).await,
        Action::ServiceTwins(options) => service_twins::run(&options).await,
        Action::Methods(options) => methods::run(&options).await,
        Action::Neighbours(options) => neighbours::run(&options).await,
        Action::AmqpPublish(options) => amqp::publish(&options).await,
        Action::AmqpRead(options) => amqp::read(&options).await,
        Action::Fleet(options) => Box::pin(fleet::run(&options)).await,
        Action::FleetWorker => fleet::work().await,
        Action::Refusals(options) => refusals::run(&options).await,
        Action::Register(options) => register::run(&options).await,
        Action::Shares(options) => Box::pin(shares::run(&options)).await,
        Action::Soak(options) => soak::run(&options).await,
        Action::Etcd(options) => etcd::run(&options).await,
        Action::Kafka(options) => kafka::run(&options).await,
    }
}
