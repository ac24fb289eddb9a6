//! The goals of a run, and whether they are met.

use anyhow::ensure;

#[derive(Debug, Default)]
pub(super) struct Goals(Vec<(bool, String)>);

impl Goals {
    /// Records whether `measurement` meets `goal`.
    pub(super) fn check(&mut self, is_met: bool, measurement: &str, goal: &str) {
        self.0
            .push((is_met, format!("{measurement} (goal: {goal})")));
    }

    /// # Errors
    /// A goal is missed.
    pub(super) fn print(&self) -> anyhow::Result<()> {
        for (is_met, text) in &self.0 {
            println!("{} {text}", if *is_met { "met   " } else { "MISSED" });
        }
        let missed = self.0.iter().filter(|(is_met, _)| !is_met).count();
        ensure!(missed == 0, "{missed} of {} goals are missed", self.0.len());
        Ok(())
    }
}
