use std::time::Duration;

use anyhow::Context;

/// A process id, used to read the process's memory use and CPU time from `/proc`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Process(pub(crate) u32);

impl Process {
    /// Returns the current resident memory, in bytes.
    pub(crate) fn resident(self) -> anyhow::Result<u64> {
        self.read("VmRSS:")
    }

    /// Returns the peak resident memory since [`Process::reset_peak`], in bytes.
    pub(crate) fn peak(self) -> anyhow::Result<u64> {
        self.read("VmHWM:")
    }

    /// Resets the peak to the current resident size (proc(5), `clear_refs`).
    pub(crate) fn reset_peak(self) -> anyhow::Result<()> {
        let path = format!("/proc/{}/clear_refs", self.0);
        std::fs::write(&path, "5").with_context(|| path)
    }

    /// Returns the total user and system CPU time of all threads.
    pub(crate) fn cpu_time(self) -> anyhow::Result<Duration> {
        let path = format!("/proc/{}/stat", self.0);
        let stat = std::fs::read_to_string(&path).with_context(|| path.clone())?;
        // The name in parentheses may have spaces; `utime` and `stime` are the 12th and 13th field after it.
        let (_, fields) = stat.rsplit_once(") ").with_context(|| path)?;
        let times = fields.split(' ').skip(11).take(2).map(str::parse::<u64>);
        let ticks: u64 = times.sum::<Result<_, _>>()?;
        Ok(Duration::from_millis(
            ticks * 1000 / rustix::param::clock_ticks_per_second(),
        ))
    }

    fn read(self, name: &str) -> anyhow::Result<u64> {
        let path = format!("/proc/{}/status", self.0);
        let status = std::fs::read_to_string(&path).with_context(|| path.clone())?;
        let kibibytes =
            kibibytes(&status, name).with_context(|| format!("{path} has no {name}"))?;
        Ok(kibibytes * 1024)
    }
}

/// Parses the value from a line like `VmRSS:     1024 kB`.
fn kibibytes(status: &str, name: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_parsed_from_proc_status() {
        let status = "Name:\troost\nVmHWM:\t   2048 kB\nVmRSS:\t    1024 kB\n";
        assert_eq!(kibibytes(status, "VmRSS:"), Some(1024));
        assert_eq!(kibibytes(status, "VmSwap:"), None);
    }

    #[test]
    fn peak_and_resident_memory_are_nonzero() {
        let process = Process(std::process::id());
        assert!(process.peak().unwrap() > 0 && process.resident().unwrap() > 0);
    }
}
