use super::{assert_refused, command, roost};

#[tokio::test]
async fn the_state_of_the_cluster_is_printed_and_sets_the_exit_status() {
    let output = roost(&["cluster", "status", "--wait", "1m"]).await;
    assert!(output.contains("as node"), "{output}");
    let nodes = output.lines().filter(|line| line.contains(":7600"));
    assert!(nodes.clone().count() == 3, "{output}");
    assert!(nodes.clone().all(|line| line.contains("up")), "{output}");
    assert!(nodes.clone().all(|line| line.ends_with("ok")), "{output}");

    let output = roost(&["cluster", "status", "--may-stop", "2", "--wait", "1m"]).await;
    assert_eq!(output, "node 2 may be stopped now\n");
    let unknown = ["cluster", "status", "--may-stop", "9"];
    assert_refused(&unknown, "there is no node 9").await;
}

/// If an unreachable node could join, partitions would depend on replicas placed on it.
#[tokio::test]
async fn an_unreachable_node_cannot_join() {
    // Nothing listens on this port of the machine itself.
    let join = ["cluster", "join", "--id", "9", "--address", "127.0.0.1:1"];
    assert_refused(&join, "node 9 does not answer at 127.0.0.1:1").await;
    let output = roost(&["cluster", "status", "--json", "--wait", "1m"]).await;
    let output: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(output["nodes"].as_array().unwrap().len(), 3, "{output}");
}

#[tokio::test]
async fn a_new_cluster_has_no_upgrade_to_finish() {
    let output = roost(&["cluster", "upgrade", "--dry-run"]).await;
    assert!(output.contains("changes no policy"), "{output}");
    let output = roost(&["cluster", "upgrade"]).await;
    assert!(output.starts_with("the upgrade is finished: "), "{output}");
    let help = command(&["cluster", "upgrade", "--help"]).output().await;
    let help = String::from_utf8(help.unwrap().stdout).unwrap();
    assert!(help.contains("roll back"), "{help}");
}
