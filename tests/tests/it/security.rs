//! Access control: certificates and their authorities, policies and their keys, and how fast a right
//! that is taken away is gone.

mod audit;
pub(crate) mod authorities;
mod beginnings;
mod callers;
mod hub_selection;
mod links;
mod long_packets;
mod permissions;
mod policies;
mod reload;
mod renewal;
mod sdk;
mod thumbprints;
pub(crate) mod tools;
mod topics;
