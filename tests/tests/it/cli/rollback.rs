//! Neither a restore nor an import undoes a revocation, unless it is forced.

use std::fs;

use serde_json::{Value, json};

use super::{assert_refused, folder, path_in, roost, roost_with_input, run};

const KEY: &str = "bmV3IGtleSBmb3IgdGhlIGltcG9ydCB0ZXN0cw==";

async fn piped(line: &str) -> String {
    roost(&Vec::from_iter(line.split(' '))).await
}

async fn document(line: &str) -> Value {
    serde_json::from_str(&piped(&format!("{line} --json")).await).unwrap()
}

/// Returns the lines of an export that contain `id`.
async fn export(command: &str, id: &str) -> String {
    let all = piped(command).await;
    let lines = all.lines().filter(|line| line.contains(id));
    lines.map(|line| format!("{line}\n")).collect()
}

/// Returns the status and credentials of the devices and modules whose ids contain `id`.
async fn access(id: &str) -> Vec<Value> {
    let lines = export("export -", id).await;
    let lines = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    lines
        .map(|line| {
            json!([
                line["moduleId"],
                line["status"],
                line["authentication"],
                line["mqtt"]
            ])
        })
        .collect()
}

/// Asserts that importing `lines` fails with `cause`.
async fn assert_import_fails(command: &str, lines: &str, cause: &str) {
    let output = run(&Vec::from_iter(command.split(' ')), lines.as_bytes()).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        !output.status.success() && text.contains(cause) && text.contains("--force"),
        "{text}"
    );
}

#[tokio::test]
async fn an_old_backup_or_export_leaves_a_stolen_device_locked_out() {
    let backup = path_in(&folder("rollback"), "hub.backup");
    piped("device create rollback-stolen --profile device").await;
    for module in ["kept", "deleted"] {
        piped(&format!("module create rollback-stolen {module}")).await;
    }
    piped(&format!("backup {backup} --no-events --no-files")).await;
    let exported = export("export -", "rollback-stolen").await;
    let saved = access("rollback-stolen").await;
    let restore = format!("restore {backup} --device rollback-stolen");

    for (changes, cause) in [
        (&["device disable rollback-stolen"][..], "would enable it"),
        (
            &["device password rollback-stolen"],
            "has other credentials",
        ),
        (
            &["module update rollback-stolen kept --generate-keys"],
            "has other credentials",
        ),
        (
            &[
                "module delete rollback-stolen deleted",
                "device update rollback-stolen --generate-keys",
            ],
            "has other credentials",
        ),
    ] {
        for is_restored in [false, true] {
            for change in changes {
                piped(change).await;
            }
            let revoked = access("rollback-stolen").await;
            piped(r#"twin update rollback-stolen --tags {"mistake":1}"#).await;
            if is_restored {
                piped(&restore).await;
                assert_eq!(
                    document("twin show rollback-stolen").await["tags"]["mistake"],
                    Value::Null
                );
            } else {
                assert_import_fails("import - --dry-run", &exported, cause).await;
                assert_import_fails("import - --errors /dev/null", &exported, cause).await;
            }
            assert_eq!(access("rollback-stolen").await, revoked, "{changes:?}");

            if is_restored {
                piped(&format!("{restore} --force")).await;
            } else {
                roost_with_input(&["import", "-", "--force"], exported.as_bytes()).await;
            }
            assert_eq!(access("rollback-stolen").await, saved, "{changes:?}");
        }
    }

    println!("an unchanged device and a deleted one need no --force");
    roost_with_input(&["import", "-"], exported.as_bytes()).await;
    piped("device delete rollback-stolen").await;
    piped(&restore).await;
    assert_eq!(access("rollback-stolen").await, saved);
    piped("device delete rollback-stolen").await;
}

#[tokio::test]
async fn an_import_needs_no_force_to_create_or_to_change_what_it_has_read() {
    let import = async |lines: &str| roost_with_input(&["import", "-"], lines.as_bytes()).await;
    piped("device create rollback-gateway --edge").await;
    let exported = export("export -", "rollback-gateway").await;
    let saved = access("rollback-gateway").await;

    println!("the hub has created a gateway's modules before their lines arrive");
    piped("device delete rollback-gateway").await;
    for line in exported.lines() {
        import(line).await;
    }
    assert_eq!(access("rollback-gateway").await, saved);

    println!("a line has the current ETag, or follows a deletion");
    let keys = json!({"symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}});
    let etag = document("device show rollback-gateway").await["etag"].take();
    let line = json!({"id": "rollback-gateway", "importMode": "updateIfMatchETag", "eTag": etag, "authentication": keys});
    import(&line.to_string()).await;
    let deletion = json!({"id": "rollback-gateway", "importMode": "delete"});
    import(&format!("{deletion}\n{exported}")).await;
    assert_eq!(access("rollback-gateway").await, saved);

    import("id,status\nrollback-gateway,disabled").await;
    assert_eq!(access("rollback-gateway").await[0][1], "disabled");
    piped("device delete rollback-gateway").await;
}

#[tokio::test]
async fn an_old_export_neither_enables_an_enrollment_nor_restores_its_keys() {
    let import = async |options: &[&str], lines: &str| {
        let arguments = [&["enrollment", "import", "-"], options].concat();
        roost_with_input(&arguments, lines.as_bytes()).await
    };
    let folder = folder("rollback-enrollment");
    let pki = folder.display();
    piped(&format!(
        "pki device-cert rollback-x509 --self-signed --out {pki}"
    ))
    .await;
    piped(&format!(
        "enrollment create rollback-x509 --certificate {pki}/rollback-x509.pem"
    ))
    .await;
    piped("enrollment create rollback-line --group").await;
    let exported = export("enrollment export", "rollback-").await;
    import(&[], &exported).await;

    piped("enrollment disable rollback-line").await;
    assert_import_fails("enrollment import -", &exported, "would enable it").await;
    assert_eq!(
        document("enrollment show rollback-line").await["provisioningStatus"],
        "disabled"
    );

    let table = format!(
        "enrollmentGroupId,primaryKey,secondaryKey,status\nrollback-line,{KEY},{KEY},enabled"
    );
    import(&["--force"], &table).await;
    assert_import_fails("enrollment import -", &exported, "has other credentials").await;
    assert!(
        piped("enrollment show rollback-line --keys")
            .await
            .contains(KEY)
    );

    println!("neither an export nor a list of errors replaces another file");
    let file = path_in(&folder, "backup.key");
    for line in [
        &["enrollment", "export", &file][..],
        &["import", "-", "--errors", &file],
    ] {
        fs::write(&file, "a secret").unwrap();
        assert_refused(line, "it exists and is not").await;
        fs::remove_file(&file).unwrap();
        let first = run(line, br#"{"id":"not an id"}"#).await;
        assert!(fs::metadata(&file).unwrap().len() > 0, "{first:?}");
        roost_with_input(line, br#"{"id":"rollback-line"}"#).await;
    }
    piped("device delete rollback-line").await;
    for id in ["rollback-line", "rollback-x509"] {
        piped(&format!("enrollment delete {id}")).await;
    }
}
