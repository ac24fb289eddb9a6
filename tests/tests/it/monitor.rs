//! The feed of operations, live telemetry and consumer lag.
