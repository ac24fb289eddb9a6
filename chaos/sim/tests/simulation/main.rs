//! Tests of the `roost-sim` program. The test runner runs each module as a step, in a process of its own.

mod seeded_bugs;
mod sim;
