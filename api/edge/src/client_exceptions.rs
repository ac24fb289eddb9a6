//! Behaviour that differs for one particular client.
//!
//! Every other part of the hub treats all clients alike. An exception belongs here only if no single answer serves
//! every client. Each one says how the client is recognized, what it gets instead, and where its source shows the need.

pub mod amqp;
pub mod http;
pub mod mqtt;
pub mod provisioning;
pub mod readers;
pub mod tls;
