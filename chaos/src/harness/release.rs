use std::path::PathBuf;

use anyhow::bail;

use super::roost_binary;

/// The environment variable that names the binary of an earlier release.
const EARLIER: &str = "ROOST_OLD_BINARY";

/// A release of the hub that nodes can run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    pub binary: PathBuf,
    /// Settings that this release has brought are not in the configuration of an earlier one, which would refuse
    /// them.
    pub(super) is_current: bool,
}

impl Release {
    /// The one that is tested.
    ///
    /// # Errors
    /// There is no binary; the text says how to build it.
    pub fn current() -> anyhow::Result<Self> {
        Ok(Self {
            binary: roost_binary()?,
            is_current: true,
        })
    }

    /// The one that `ROOST_OLD_BINARY` names; none when it is not set.
    ///
    /// # Errors
    /// It names something else than a file.
    pub fn earlier() -> anyhow::Result<Option<Self>> {
        let Some(binary) = std::env::var_os(EARLIER).map(PathBuf::from) else {
            return Ok(None);
        };
        if !binary.is_file() {
            bail!("{EARLIER} names {}, which is not a file", binary.display());
        }
        Ok(Some(Self {
            binary,
            is_current: false,
        }))
    }
}
