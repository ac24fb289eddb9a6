//! The progress bars: on standard error, and only when that is a terminal.

use std::fs::Metadata;
use std::path::Path;

use indicatif::{ProgressBar, ProgressStyle};

use super::one_line;

/// A progress bar that is cleared when dropped.
#[derive(Debug)]
pub struct Bar(ProgressBar);

impl Bar {
    /// Creates a bar for `total` bytes, or a spinner if the size is unknown, as for a pipe.
    pub fn bytes(total: Option<u64>) -> Self {
        match total {
            Some(total) => {
                let template = "{wide_bar} {bytes}/{total_bytes}  {msg}  {eta} left";
                Self(ProgressBar::new(total).with_style(style(template)))
            }
            None => {
                let template = "{spinner} {bytes}  {msg}";
                Self(ProgressBar::new_spinner().with_style(style(template)))
            }
        }
    }

    /// Creates a bar for reading a file, or a pipe.
    pub fn of_file(path: &Path) -> Self {
        let file = path.metadata().ok().filter(Metadata::is_file);
        Self::bytes(file.map(|file| file.len()))
    }

    pub fn devices(total: u64) -> Self {
        // For `per_sec`, the width is the number of decimals.
        let template = "{wide_bar} {pos}/{len} devices  {per_sec:1}  {eta} left";
        Self(ProgressBar::new(total).with_style(style(template)))
    }

    pub fn set_position(&self, position: u64) {
        self.0.set_position(position);
    }

    /// Updates the position and the total, for work whose total is a changing estimate.
    pub fn set_position_and_total(&self, position: u64, total: u64) {
        self.0.set_length(total);
        self.set_position(position);
    }

    /// Prints a permanent line above the bar, even if the bar is hidden.
    pub fn note(&self, message: &str) {
        self.0.suspend(|| eprintln!("{}", one_line(message)));
    }

    pub fn say(&self, message: &str) {
        self.0.set_message(one_line(message).into_owned());
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}
