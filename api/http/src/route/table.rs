//! The tables of the handlers that lie directly below `route`.

pub(super) mod hub;
pub(super) mod service;
