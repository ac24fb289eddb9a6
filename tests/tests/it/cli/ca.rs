use super::{assert_refused, folder, path_in, roost, run};
use crate::fixture::AUTHORITIES;

/// Returns whether the CA is verified and how many certificates it has revoked.
async fn listed() -> (String, String) {
    let output = roost(&["ca", "list"]).await;
    let line = output.lines().find(|line| line.starts_with("cli-factory"));
    let line = line.unwrap_or_else(|| panic!("{output}"));
    let words: Vec<&str> = line.split_whitespace().collect();
    (words[1].to_owned(), words[words.len() - 1].to_owned())
}

#[tokio::test]
async fn a_ca_is_added_verified_given_a_crl_and_deleted() {
    let _guard = AUTHORITIES.lock().await;
    let folder = folder("ca");
    let pki = folder.to_str().unwrap();
    let certificate = path_in(&folder, "ca.pem");
    roost(&["pki", "device-ca", "--pki", pki]).await;
    roost(&["ca", "add", "cli-factory", &certificate]).await;
    assert_eq!(listed().await, ("no".to_owned(), "-".to_owned()));

    let wrong = ["ca", "verify", "cli-factory", "--proof", &certificate];
    assert_refused(&wrong, "ArgumentInvalid (400)").await;
    let code = roost(&["ca", "verify", "cli-factory"]).await;
    roost(&["pki", "proof", code.trim(), "--pki", pki]).await;
    let proof = path_in(&folder, "proof.pem");
    roost(&["ca", "verify", "cli-factory", "--proof", &proof]).await;
    assert_eq!(listed().await.0, "yes");
    roost(&["ca", "verify", "cli-factory", "--pki", pki]).await;

    roost(&["pki", "device-cert", "cli-lamp", "--pki", pki]).await;
    let lamp = path_in(&folder, "cli-lamp.pem");
    roost(&["pki", "revoke", &lamp, "--pki", pki]).await;
    let list = path_in(&folder, "crl.pem");
    let output = roost(&["ca", "crl", "cli-factory", &list]).await;
    assert_eq!(output, "in force: 1 entries\n");
    assert_eq!(listed().await, ("yes".to_owned(), "1".to_owned()));

    let absent = path_in(&folder, "absent.pem");
    assert_refused(&["ca", "add", "cli-other", &absent], "cannot read").await;
    let no_list = ["ca", "crl", "cli-factory", &certificate];
    assert_refused(&no_list, "ArgumentInvalid (400)").await;
    roost(&["ca", "delete", "cli-factory"]).await;
    let gone = ["ca", "verify", "cli-factory"];
    assert_refused(&gone, "CertificateNotFound (404)").await;
}

#[tokio::test]
async fn an_issuing_ca_is_created_once_and_stays_named_in_its_enrollment() {
    let _guard = AUTHORITIES.lock().await;
    let name = "cli-issuer";
    roost(&["ca", "create", name]).await;
    let chain = roost(&["ca", "show", name, "--pem"]).await;
    assert!(chain.starts_with("-----BEGIN CERTIFICATE-----"), "{chain}");
    assert_refused(&["ca", "create", name], "already exists").await;
    assert_refused(&["ca", "show", name, "--csr"], "--external").await;
    let updated = roost(&["ca", "update", name, "--lifetime=2h", "--json"]).await;
    assert!(updated.contains(r#""lifetime": "2h""#), "{updated}");
    assert_eq!(roost(&["ca", "issued", name, "--json"]).await, "[]\n");

    roost(&["enrollment", "create", name, "--issuing-ca", name]).await;
    roost(&["enrollment", "disable", name]).await;
    let shown = roost(&["enrollment", "show", name]).await;
    assert!(
        shown.contains(r#""certificateAuthorityName": "cli-issuer""#),
        "{shown}"
    );
    let deleted = run(&["ca", "delete", name], b"").await;
    let warnings = String::from_utf8_lossy(&deleted.stderr);
    for expected in ["locks out 0 devices", "1 enrollment uses it: cli-issuer"] {
        assert!(warnings.contains(expected), "{warnings}");
    }
    roost(&["enrollment", "delete", name]).await;
    assert_refused(&["ca", "update", name, "--lifetime=2h"], "(404)").await;
}
