//! The documents of the admin routes.
