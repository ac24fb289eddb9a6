//! The route tables for the handler modules that are direct children of `route`.

pub(super) mod hub;
pub(super) mod service;
