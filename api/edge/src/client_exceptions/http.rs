//! Exceptions for clients of the HTTPS API.
