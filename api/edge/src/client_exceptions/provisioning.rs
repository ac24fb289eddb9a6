//! Exceptions for provisioning clients.
