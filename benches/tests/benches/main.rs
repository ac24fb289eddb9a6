//! Tests of `roost-load` against real hubs.
//!
//! The test runner runs each module as a step, in a process of its own.

mod fleet;
mod neighbours;
mod soak;
