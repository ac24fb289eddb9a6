//! Access control: certificates, CAs, policies, keys, and how quickly revocation takes effect.

mod audit;
pub(crate) mod authorities;
mod beginnings;
mod callers;
mod customers;
mod hub_selection;
mod ip_filter;
mod least_privilege;
mod links;
mod long_packets;
mod open_requests;
mod permissions;
mod policies;
mod reload;
mod renewal;
mod roles;
mod sdk;
mod thumbprints;
mod tokens;
pub(crate) mod tools;
mod topics;
mod wills;
