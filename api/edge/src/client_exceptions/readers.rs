//! Exceptions for readers of the event stream.
