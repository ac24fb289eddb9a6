//! OpenSSH's own server and clients through a tunnel.

use std::path::{Path, PathBuf};
use std::time::Instant;

use futures::future::join_all;
use roost_harness::roost_binary;
use tokio::process::Command;

use super::commands::{agent_of, roost};
use super::ends::Running;
use crate::fixture::{TestDevice, WAIT_TIMEOUT, file, scratch};

/// An address that no other test listens on.
const SSHD: &str = "127.0.12.22:2222";

/// Runs a shell line in the folder, which must succeed, and returns its output.
async fn shell(folder: &Path, line: &str) -> String {
    let mut command = Command::new("sh");
    command
        .args(["-c", line])
        .current_dir(folder)
        .kill_on_drop(true);
    command.env("ROOST_DATA", file().ca.parent().unwrap());
    command
        .env_remove("ROOST_CONNECTION_STRING")
        .env_remove("ROOST_CA");
    let output = tokio::time::timeout(WAIT_TIMEOUT.limit * 3, command.output()).await;
    let output = output.unwrap_or_else(|_| panic!("{line} hangs")).unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Starts a server for this user, and writes the client's configuration beside its keys.
async fn sshd() -> (PathBuf, Running) {
    let folder = scratch("it-ssh");
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    // Only a server that runs as root needs this folder, and only root can create it.
    let _ = std::fs::create_dir_all("/run/sshd");
    shell(
        &folder,
        "for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done",
    )
    .await;
    let at = folder.display();
    let server = format!(
        "ListenAddress {SSHD}\nHostKey {at}/host\nAuthorizedKeysFile {at}/user.pub\nPidFile none\nStrictModes no\n\
        PasswordAuthentication no\nMaxStartups 50\nSubsystem sftp internal-sftp\n"
    );
    let client = format!(
        "Host Tunnel-SSH\nProxyCommand {} tunnel %n --stdio 22\n\
        Host *\nIdentityFile {at}/user\nIdentitiesOnly yes\nBatchMode yes\nHostKeyAlias device\n\
        UserKnownHostsFile {at}/known\nKexAlgorithms curve25519-sha256\n",
        roost_binary().unwrap().display()
    );
    std::fs::write(folder.join("sshd_config"), server).unwrap();
    std::fs::write(folder.join("config"), client).unwrap();
    shell(&folder, "echo device $(cat host.pub) >known").await;
    let mut command = Command::new("/usr/sbin/sshd");
    let server = Running::start(
        command
            .args(["-D", "-e", "-f"])
            .arg(folder.join("sshd_config")),
    );
    server.line_with("Server listening").await;
    (folder, server)
}

#[tokio::test]
async fn ssh_scp_and_rsync_work_through_a_tunnel() {
    let (folder, _server) = sshd().await;
    let device = TestDevice::create("Tunnel-SSH").await;
    let _agent = Running::agent(&mut agent_of(&device, &format!("--allow 22={SSHD}"))).await;

    println!("ProxyCommand");
    let started = Instant::now();
    shell(&folder, "ssh -F config Tunnel-SSH true").await;
    println!("`ssh HOST true` took {:?}", started.elapsed());
    let line = "echo half-close | ssh -F config Tunnel-SSH 'cat; exit 3'; echo $?";
    assert_eq!(shell(&folder, line).await, "half-close\n3\n");
    let copy = "head -c 8000000 /dev/urandom >sent && scp -F config sent Tunnel-SSH:$PWD/there \
        && rsync -e 'ssh -F config' Tunnel-SSH:$PWD/there back && cmp sent back";
    shell(&folder, copy).await;

    println!("twenty sessions at a local port");
    let tunnel = Running::start(&mut roost("tunnel Tunnel-SSH --port 0:22"));
    let port = tunnel.port_to("22").await.port();
    join_all((0..20).map(async |number| {
        let line = format!("seq {number} 9999 | ssh -F config -p {port} 127.0.0.1 wc -l");
        assert_eq!(
            shell(&folder, &line).await,
            format!("{}\n", 10_000 - number)
        );
    }))
    .await;
}
