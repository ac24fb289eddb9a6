//! The Device Provisioning Service. The scenarios are scripts, so that they use the SDKs as their users do.

use std::path::PathBuf;

use roost_harness::roost_binary;

use crate::fixture::{TestCa, TestCertificate, TestCluster, cluster, file, scratch};
use crate::sdk::{node_js, python};
use crate::security::authorities::with_ca;

fn folder(name: &str) -> PathBuf {
    let folder = scratch(&format!("it-provisioning-{name}"));
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// Writes `{name}-{kind}-{number}.pem` with a certificate, its chain and its key, for each of the kinds `own`
/// (self-signed), `root` (issued by `authority`), `line` (issued by a separate intermediate CA), `stranger` (issued by
/// another root CA) and `expired`. `line-4.crl` revokes the intermediate CA that issued `{name}-line-4`.
fn write_certificates(name: &str, authority: &TestCa) -> PathBuf {
    let folder = folder(name);
    let other = TestCa::new("Stranger");
    for number in 0..5 {
        for kind in ["own", "root", "line", "stranger", "expired"] {
            let id = format!("{name}-{kind}-{number}");
            let certificate = match kind {
                "own" => TestCertificate::self_signed(&id),
                "root" => authority.issue(&id),
                "line" => authority.issue_through(&format!("Line {number}"), &id),
                "stranger" => other.issue(&id),
                _ => authority.issue_expired(&id),
            };
            std::fs::write(folder.join(format!("{id}.pem")), certificate.pem).unwrap();
        }
    }
    std::fs::write(
        folder.join("line-4.crl"),
        authority.revoke_intermediate("Line 4"),
    )
    .unwrap();
    folder
}

/// Runs a scenario against the shared cluster, with a verified CA named `name` and certificates in a folder.
async fn run_scenario(script: &str, name: &str) {
    with_ca(name, async |authority| {
        let folder = write_certificates(name, authority);
        let roost = roost_binary().unwrap();
        let arguments = [
            ("name", name),
            ("owner", file().connection_strings.iothubowner.as_str()),
            ("folder", folder.to_str().unwrap()),
            ("roost", roost.to_str().unwrap()),
        ];
        if script.ends_with(".js") {
            return node_js::run(script, &arguments).await.unwrap();
        }
        let arguments = arguments.map(|(name, value)| format!("--{name}={value}"));
        python::run(script, &arguments).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn python_devices_register_over_each_transport_with_keys_and_certificates() {
    run_scenario("provisioning_sdk.py", "dps-python").await;
}

#[tokio::test]
async fn node_devices_register_over_each_transport_with_keys_and_certificates() {
    run_scenario("provisioning.js", "dps-node").await;
}

#[tokio::test]
async fn enrollments_and_devices_from_azure_work_unchanged() {
    run_scenario("provisioning_migration.py", "dps-azure").await;
}

#[tokio::test]
async fn unauthenticated_clients_learn_nothing_and_the_log_has_the_cause() {
    run_scenario("provisioning_rules.py", "dps-rules").await;
    let log: String = (1..=3).map(|node| cluster().node_log(node)).collect();
    for cause in [
        "no hub has the id scope",
        "the token is signed with neither key of the enrollment",
        "it must be the registration id",
        "export enrollment group keys",
    ] {
        assert!(log.contains(cause), "{cause}");
    }
}

#[tokio::test]
async fn devices_change_hubs_by_a_webhook_while_leaders_are_killed() {
    let roost = roost_binary().unwrap();
    let cluster = TestCluster::dev("provisioning-hubs", 3, [127, 0, 43, 1]);
    let arguments = [
        format!("--folder={}", cluster.folder().display()),
        format!("--roost={}", roost.display()),
    ];
    python::run_with(&cluster.file().ca, "provisioning_hubs.py", &arguments)
        .await
        .unwrap();
}

#[tokio::test]
async fn the_clients_for_csharp_java_and_iot_edge_get_the_answers_that_they_rely_on() {
    let roost = roost_binary().unwrap();
    let cluster = TestCluster::dev("provisioning-habits", 1, [127, 0, 43, 21]);
    let arguments = [
        format!("--folder={}", cluster.folder().display()),
        format!("--roost={}", roost.display()),
    ];
    python::run_with(&cluster.file().ca, "provisioning_habits.py", &arguments)
        .await
        .unwrap();
}

/// The script's trial restore uses the address after the cluster's.
#[tokio::test]
async fn the_hub_issues_renews_and_revokes_device_certificates() {
    run_with_issuing_hub("issued_certificates", [127, 0, 43, 31]).await;
}

#[tokio::test]
async fn a_certificate_needs_an_enrollment_credential_and_ends_with_its_identity() {
    run_with_issuing_hub("certificate_rights", [127, 0, 43, 35]).await;
}

#[tokio::test]
async fn devices_keep_obtaining_certificates_when_their_ca_changes() {
    run_with_issuing_hub("certificate_authorities", [127, 0, 43, 36]).await;
}

async fn run_with_issuing_hub(script: &str, address: [u8; 4]) {
    let roost = roost_binary().unwrap();
    let cluster = TestCluster::dev(script, 1, address);
    let arguments = [
        format!("--folder={}", cluster.folder().display()),
        format!("--roost={}", roost.display()),
    ];
    python::run_with(&cluster.file().ca, &format!("{script}.py"), &arguments)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_gateway_serves_a_thousand_children_on_one_amqp_connection() {
    let cluster = TestCluster::dev("provisioning-children", 1, [127, 0, 43, 11]);
    let own = cluster.file();
    let arguments = [
        ("owner", own.connection_strings.iothubowner.as_str()),
        ("trust", own.ca.to_str().unwrap()),
    ];
    node_js::run("edge_children.js", &arguments).await.unwrap();
}
