//! Named contexts, and their precedence against options, variables and a development cluster.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;

use super::{command, folder, path_in};
use crate::fixture::file;

/// A user with an empty configuration, in a folder without a development cluster.
struct User {
    home: PathBuf,
}

impl User {
    fn new(name: &str) -> Self {
        let home = folder(name);
        let keys = &file().connection_strings;
        fs::write(home.join("owner.key"), &keys.iothubowner).unwrap();
        fs::write(home.join("service.key"), &keys.service).unwrap();
        fs::copy(&file().ca, home.join("ca.pem")).unwrap();
        Self { home }
    }

    /// Runs a line that may begin with variables, as in a shell. Asserts its outcome, and returns all of its output.
    async fn run(&self, line: &str, succeeds: bool) -> String {
        let (variables, words): (Vec<_>, Vec<_>) =
            line.split(' ').partition(|word| word.starts_with("ROOST_"));
        let output = command(&words)
            .current_dir(&self.home)
            .env("XDG_CONFIG_HOME", &self.home)
            .env_remove("ROOST_DATA")
            .envs(variables.iter().filter_map(|word| word.split_once('=')))
            .output()
            .await
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.success(), succeeds, "{line}: {text}");
        assert!(!text.contains("SharedAccessKey="), "{line}: {text}");
        text
    }

    async fn expect(&self, line: &str, part: &str) {
        let text = self.run(line, true).await;
        assert!(text.contains(part), "{line}: {text}");
    }

    async fn expect_error(&self, line: &str, cause: &str) {
        let text = self.run(line, false).await;
        assert!(text.contains(cause), "{line}: {text}");
    }

    async fn save_contexts(&self) {
        for name in ["owner", "service"] {
            let line = format!("context create {name} --connection-string @{name}.key --ca ca.pem");
            self.expect(&line, "saved").await;
        }
    }
}

const OWNER: &str = "policy    iothubowner";
const SERVICE: &str = "policy    service";

#[tokio::test]
async fn a_context_is_saved_privately_chosen_and_deleted() {
    let user = User::new("contexts");
    user.save_contexts().await;
    let stored = path_in(&user.home, "roost/contexts.json");
    assert_eq!(
        fs::metadata(&stored).unwrap().permissions().mode() & 0o777,
        0o600
    );
    user.expect_error("whoami", "there is no connection string")
        .await;
    user.expect_error("context current", "no current context")
        .await;

    user.expect("context use service", "using service").await;
    user.expect("whoami", SERVICE).await;
    user.expect("context ls", "*        service").await;
    user.expect("context list --json", r#""policy": "iothubowner""#)
        .await;
    user.expect_error("cluster healing", "(401)").await;
    let link = "dashboard --url https://localhost:8600";
    assert_eq!(user.run(link, true).await.matches("sig=").count(), 1);
    let replace = "context create service --cluster-key @owner.key";
    user.expect_error(replace, "--replace").await;
    user.expect(&format!("{replace} --replace"), "saved").await;
    user.expect("cluster healing", "").await;
    assert_eq!(user.run(link, true).await.matches("sig=").count(), 2);
    user.expect("whoami", SERVICE).await;

    for (line, cause) in [
        ("context use typo", "there is no context typo"),
        ("whoami --context typo", "there is no context typo"),
        (
            "whoami --context SharedAccessKey=abc",
            "there is no context",
        ),
        ("context create a/b", "letters, digits"),
        (
            "context create a --token a.b.c",
            "cannot hold an access token",
        ),
        ("context create a --ca owner.key", "owner.key"),
        ("context create a --cluster-key ca.pem", "--cluster-key"),
    ] {
        user.expect_error(line, cause).await;
    }
    user.expect("context current", "service").await;

    user.expect("context unset", "no current context").await;
    user.expect_error("whoami", "there is no connection string")
        .await;
    user.expect("context use owner", "using").await;
    user.expect("context delete owner", "deleted").await;
    user.expect_error("whoami", "there is no connection string")
        .await;

    fs::write(&stored, r#"{"contexts": "SharedAccessKey=abc"}"#).unwrap();
    user.expect_error("whoami", "damaged").await;
    user.expect("whoami --connection-string @owner.key --ca ca.pem", OWNER)
        .await;
}

#[tokio::test]
async fn options_precede_variables_and_both_precede_the_current_context() {
    let user = User::new("context-precedence");
    user.save_contexts().await;
    user.expect("context use service", "using").await;
    let cluster = file().ca.parent().unwrap();
    symlink(cluster, user.home.join("dev")).unwrap();
    let variables = "ROOST_CONNECTION_STRING=@owner.key ROOST_CA=ca.pem";
    let wrong = "ROOST_CONNECTION_STRING=wrong ROOST_CA=wrong ROOST_DATA=wrong ROOST_CONTEXT=wrong";
    let options = "--connection-string @owner.key --ca ca.pem";
    for (line, part) in [
        ("whoami --context owner", OWNER),
        ("ROOST_CONTEXT=owner whoami", OWNER),
        ("ROOST_CONTEXT= ROOST_CONNECTION_STRING= whoami", SERVICE),
        ("ROOST_DATA=dev whoami", OWNER),
        (&format!("{variables} whoami --data dev"), OWNER),
        ("ROOST_CONTEXT=service whoami --data dev", OWNER),
        (&format!("ROOST_CONTEXT=service whoami {options}"), OWNER),
        (&format!("{variables} whoami"), OWNER),
        (
            &format!("{variables} context use service"),
            "use ROOST_CONNECTION_STRING instead",
        ),
        (&format!("{wrong} whoami --context owner"), OWNER),
    ] {
        user.expect(line, part).await;
    }
    for (line, cause) in [
        ("whoami --context service --data dev", "cannot be combined"),
        (
            "ROOST_DATA=dev ROOST_CONTEXT=service whoami",
            "cannot be combined",
        ),
        (
            &format!("{variables} ROOST_CONTEXT=service whoami"),
            "cannot be combined",
        ),
        (
            "ROOST_CONNECTION_STRING=HostName=other.invalid;SharedAccessKeyName=a;SharedAccessKey=AAAAAAAAAAAAAAAAAAAAAA== whoami --data dev",
            "for another hub than --data",
        ),
        (
            &format!("whoami --context service {options}"),
            "cannot be combined",
        ),
        (
            "whoami --hub other.invalid",
            "there is no connection string",
        ),
        ("whoami --data missing", "there is no connection string"),
    ] {
        user.expect_error(line, cause).await;
    }

    println!("a development cluster in the current folder");
    symlink(cluster, user.home.join("roost-data")).unwrap();
    user.expect("whoami", OWNER).await;
    user.expect("context current", "the development cluster")
        .await;
    user.expect("whoami --context service", SERVICE).await;
}
