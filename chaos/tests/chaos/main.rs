//! Tests of real clusters under faults.
//!
//! The test runner runs each module as a step, in a process of its own.

mod floor;
mod membership;
mod mixed;
mod moves;
mod nemesis;
mod operation;
mod recovery;
mod routes;
mod sites;
mod upgrade;
