//! The errors of `roost dev`, with their remedies.

use std::io;
use std::path::PathBuf;

use roost::daemon::config::ConfigError;
use roost::files::FileError;
use roost::policies::PolicyError;

use crate::pki::PkiError;

/// Why `roost dev` failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DevError {
    #[error("cannot use the folder {}: {source}", path.display())]
    Folder { path: PathBuf, source: io::Error },
    #[error(
        "{} holds files that `roost dev` did not make, and no cluster for --fresh to delete; leave --fresh out, or give --data another folder",
        .0.display()
    )]
    ForeignFolder(PathBuf),
    #[error(
        "`roost dev` did not make {} and would overwrite it; move it away, or give --data another folder",
        .0.display()
    )]
    WouldOverwrite(PathBuf),
    #[error(
        "{} holds a cluster with {option} {stored}, which cannot be changed to {new_value}; leave {option} out to start it as it is, or add --fresh to delete it and start over",
        path.display()
    )]
    Changed {
        path: PathBuf,
        option: &'static str,
        stored: String,
        new_value: String,
    },
    #[error("{}: {problem}", path.display())]
    Settings { path: PathBuf, problem: String },
    #[error("--hub: {0}")]
    HubName(#[from] roost_model::InvalidHubName),
    #[error(
        "{first} must be a loopback address that starts a range of {nodes}: node i listens on the i-th address from there, and 127.255.255.254 is the last"
    )]
    Addresses {
        first: std::net::Ipv4Addr,
        nodes: u8,
    },
    #[error(
        "node {id} of this folder still runs as process {pid}, from an earlier `roost dev` or started by hand; stop it with `kill {pid}`"
    )]
    StillRunning { id: u8, pid: u32 },
    #[error(
        "--listen {listen} takes ports that the other nodes of a cluster of {nodes} need; use --nodes 1, or another address of this machine"
    )]
    ListenOverlaps {
        listen: std::net::Ipv4Addr,
        nodes: u8,
    },
    #[error(
        "{} has keys that differ from --key; omit --key to start the cluster as it is, or add --fresh to delete it and start over",
        .0.display()
    )]
    KeyMismatch(PathBuf),
    #[error("--devices: {0}")]
    Devices(String),
    #[error("--plaintext: {0}")]
    Plaintext(String),
    #[error("{} is not empty, and holds no earlier trial; give --trial a new folder", .0.display())]
    NotATrial(PathBuf),
    #[error("cannot reset the hub's access settings: {0}")]
    ResetAccess(String),
    #[error("--demo: {0}")]
    Demo(String),
    #[error("{0}")]
    Ports(String),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(transparent)]
    Policy(#[from] PolicyError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("cannot start node {id}: {source}")]
    Spawn { id: u8, source: io::Error },
    #[error("node {id} exited before it was ready ({cause}); the end of {}:\n{tail}", log.display())]
    Exited {
        id: u8,
        cause: String,
        log: PathBuf,
        tail: String,
    },
    #[error(
        "node {id} was not ready after {seconds} s ({last}); the end of {}:\n{tail}",
        log.display()
    )]
    NotReady {
        id: u8,
        seconds: u64,
        last: String,
        log: PathBuf,
        tail: String,
    },
    #[error("cannot listen for signals: {0}")]
    Signals(io::Error),
    #[error("cannot poll for readiness: {0}")]
    Poll(#[from] reqwest::Error),
    #[error("interrupted")]
    Interrupted,
}
