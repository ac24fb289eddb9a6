//! What operators watch: operations, live telemetry and consumer lag.
