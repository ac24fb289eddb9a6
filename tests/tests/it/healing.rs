//! Zones and self-healing.
