use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};
use parking_lot::Mutex;

use super::roost_binary;

/// The environment variable that names the binary of an earlier release.
const EARLIER: &str = "ROOST_OLD_BINARY";
/// The environment variable that names the folder of released binaries, in place of [`RELEASED_BY_DEFAULT`].
const RELEASED: &str = "ROOST_RELEASED";
/// The default folder of released binaries, beside the checkout.
const RELEASED_BY_DEFAULT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../shared/released");

/// Held while unpacking, because the threads of a process share the temporary file's name.
static UNPACKING: Mutex<()> = Mutex::new(());

/// A release of the hub that nodes can run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    pub binary: PathBuf,
    /// Whether this is the release under test. An earlier release would reject newly added settings.
    pub(super) is_current: bool,
}

impl Release {
    /// Returns the release under test.
    ///
    /// # Errors
    /// There is no binary; the error explains how to build it.
    pub fn current() -> anyhow::Result<Self> {
        Ok(Self {
            binary: roost_binary()?,
            is_current: true,
        })
    }

    /// Returns the release built from `commit`. Its binary is `COMMIT/roost-x86_64.xz` in the folder that
    /// `ROOST_RELEASED` names, by default `../shared/released`, and is unpacked into the project's cache. Blocks the
    /// thread.
    ///
    /// # Errors
    /// The archive is missing, or cannot be unpacked.
    pub fn released(commit: &str) -> anyhow::Result<Self> {
        let folder = std::env::var_os(RELEASED).map_or(RELEASED_BY_DEFAULT.into(), PathBuf::from);
        let archive = folder.join(commit).join("roost-x86_64.xz");
        ensure!(
            archive.is_file(),
            "there is no {}: set {RELEASED} to the folder of released binaries",
            archive.display()
        );
        let cache = std::env::var_os("ROOST_CACHE").map(PathBuf::from);
        let cache = cache.or_else(|| Some(std::env::home_dir()?.join(".cache/roost")));
        let cache = cache.context("there is no home folder: set ROOST_CACHE")?;
        let binary = cache.join("released").join(format!("roost-{commit}"));
        let _unpacking = UNPACKING.lock();
        if !binary.is_file() {
            fs::create_dir_all(cache.join("released"))?;
            unpack(&archive, &binary)
                .with_context(|| format!("cannot unpack {}", archive.display()))?;
        }
        Ok(Self {
            binary,
            is_current: false,
        })
    }

    /// Returns whether the binary's major and minor version equal `release`, such as `0.1`.
    pub(crate) async fn is(&self, release: &str) -> anyhow::Result<bool> {
        let version = tokio::process::Command::new(&self.binary)
            .arg("--version")
            .output();
        Ok(version
            .await?
            .stdout
            .starts_with(format!("roost {release}.").as_bytes()))
    }

    /// Returns the release that `ROOST_OLD_BINARY` names, or `None` if it is not set.
    ///
    /// # Errors
    /// The path is not a file.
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

/// Unpacks the binary and renames it into place when complete.
fn unpack(archive: &Path, binary: &Path) -> anyhow::Result<()> {
    let packed = binary.with_extension(format!("{}.xz", std::process::id()));
    std::io::copy(&mut File::open(archive)?, &mut File::create(&packed)?)?;
    // Let xz create the file. If this process had it open for writing, executing it could fail with ETXTBSY.
    let status = Command::new("xz")
        .args(["--decompress", "--force"])
        .arg(&packed)
        .status();
    ensure!(
        status.context("cannot start xz")?.success(),
        "xz has failed"
    );
    let unpacked = packed.with_extension("");
    fs::set_permissions(&unpacked, fs::Permissions::from_mode(0o755))?;
    Ok(fs::rename(unpacked, binary)?)
}
