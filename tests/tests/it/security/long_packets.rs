//! The log names the packet for which the hub has ended a session.

use roost_harness::until;

use crate::fixture::{TestDevice, WAIT_TIMEOUT, cluster, node};

#[tokio::test]
async fn an_overlong_subscribe_is_logged_as_the_cause() {
    let device = TestDevice::create("long-subscribe").await;
    let mut connection = device.attach(node(0));
    connection.send(&[0x82, 0x80, 0x80, 0x40]);
    connection.expect_close().unwrap();
    let line = until(
        "the end of the session in the log",
        WAIT_TIMEOUT,
        async || {
            let log = cluster().node_log(node(0).id);
            let is_end =
                |line: &&str| line.contains("long-subscribe") && line.contains("session ended");
            log.lines()
                .find(is_end)
                .map(str::to_owned)
                .ok_or("it is not logged")
        },
    );
    let line = line.await.unwrap();
    assert!(
        line.contains("session ended: a SUBSCRIBE packet has more than"),
        "{line}"
    );
}
