//! Restrictions on the endpoints of hubs other than the first.

use std::fs;

use roost_harness::until;

use super::commands::run;
use super::{TIMEOUT, hub};

#[tokio::test(flavor = "multi_thread")]
async fn an_additional_hub_cannot_reach_the_node_or_foreign_folders() {
    let hub = hub("routes-further").await;
    let address = hub.host();
    let listener = std::net::TcpListener::bind((address.as_str(), 0)).unwrap();
    listener.set_nonblocking(true).unwrap();
    let foreign = hub.folder().join("routed/second.test");
    fs::create_dir_all(foreign.join("accounts")).unwrap();
    let config = hub.folder().join("node-1.toml");
    let recover = async |whose: &[&str]| {
        let line = [
            &["policy", "recover", "--config", config.to_str().unwrap()],
            whose,
        ]
        .concat();
        hub.operator(1).run_locally(&line).await.unwrap()
    };
    run(&hub, "hub set aliases=").await.unwrap();
    run(&hub, "cluster key").await.unwrap();
    let operator = hub
        .operator(1)
        .with_connection_string(recover(&["--cluster"]).await.trim());
    operator
        .run(&["hub", "create", "second.test", "--alias", &address])
        .await
        .unwrap();
    let key = recover(&["--hub", "second.test"]).await;
    let owner = hub
        .operator(1)
        .with_connection_string(&key.trim().replace("second.test", &address));
    let roost = async |line: &str| owner.run(&Vec::from_iter(line.split(' '))).await;
    let shows = async |endpoint: &str, part: &str| {
        let shown = until(part, TIMEOUT, async || {
            match roost(&format!("endpoint show {endpoint}")).await {
                Ok(shown) if shown.contains(part) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        shown.await.unwrap();
    };
    let url = format!("http://{}/", listener.local_addr().unwrap());
    for line in [
        &format!("endpoint create http hook --url {url}"),
        "endpoint create objects files --url folder://archive --batch-frequency 1",
        "route create hook --endpoint hook --source DeviceLifecycleEvents",
        "route create files --endpoint files --source DeviceLifecycleEvents",
        "device create pump",
    ] {
        roost(line).await.unwrap();
    }
    shows("hook", "is an address of a node").await;
    shows("files", "belongs to another hub").await;
    for (line, cause) in [
        ("endpoint test hook", "is an address of a node"),
        ("endpoint test hook --send", "is an address of a node"),
        ("endpoint test files", "belongs to another hub"),
    ] {
        let error = format!("{:#}", roost(line).await.unwrap_err());
        assert!(error.contains(cause), "{line}: {error}");
    }
    assert!(listener.accept().is_err() && !foreign.join("archive").exists());
    assert!(
        hub.log(1)
            .contains(&format!("hook at {}", url.trim_end_matches('/')))
    );

    println!("once the operator has moved the folder away, the hub makes and marks its own");
    fs::rename(&foreign, foreign.with_file_name("moved")).unwrap();
    shows("files", "objects): healthy").await;
    assert!(foreign.join(".roost-hub").exists() && foreign.join("archive").exists());
}
