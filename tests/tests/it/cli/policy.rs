use super::{assert_refused, roost};
use crate::fixture::POLICIES;

/// The connection string with one of a policy's keys, as a command has printed it.
fn printed<'a>(output: &'a str, key: &str) -> &'a str {
    let line = output
        .lines()
        .find_map(|line| line.trim().strip_prefix(key));
    line.unwrap_or_else(|| panic!("{output}")).trim()
}

#[tokio::test]
async fn a_policy_is_made_used_changed_and_deleted() {
    let _guard = POLICIES.lock().await;
    let create = ["policy", "create", "cli-viewer", "--rights"];
    let output = roost(&[&create[..], &["ServiceConnect"]].concat()).await;
    let first = printed(&output, "primary").to_owned();
    assert_eq!(
        roost(&["policy", "show", "cli-viewer", "--keys"]).await,
        output
    );
    let listed = roost(&["policy", "list"]).await;
    let line = listed.lines().find(|line| line.starts_with("cli-viewer"));
    assert!(line.is_some_and(|line| line.ends_with("ServiceConnect")));

    let list = ["device", "list", "--top", "1", "--connection-string"];
    let arguments = [&list[..], &[first.as_str()]].concat();
    assert_refused(&arguments, "IotHubUnauthorizedAccess (401)").await;
    let rights = "ServiceConnect,RegistryRead";
    roost(&["policy", "update", "cli-viewer", "--rights", rights]).await;
    roost(&arguments).await;

    let output = roost(&["policy", "rotate-key", "cli-viewer", "primary"]).await;
    assert_ne!(printed(&output, "primary"), first);
    assert_refused(&arguments, "IotHubUnauthorized (401)").await;

    let again = [&create[..], &["ServiceConnect"]].concat();
    assert_refused(&again, "there is a policy named cli-viewer already").await;
    let wrong = [&create[..], &["Everything"]].concat();
    assert_refused(&wrong, "one of RegistryRead").await;
    roost(&["policy", "delete", "cli-viewer"]).await;
    let gone = ["policy", "update", "cli-viewer", "--rights", rights];
    assert_refused(&gone, "there is no policy named cli-viewer").await;
}
