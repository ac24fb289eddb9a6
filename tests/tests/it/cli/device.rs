use reqwest::Method;
use roost_model::DeviceId;

use super::{assert_refused, folder, path_in, roost, roost_with_input, run};
use crate::fixture::{ACCEPTED, NOT_AUTHORIZED, TestDevice, connack, owner};

#[tokio::test]
async fn devices_are_created_shown_rekeyed_and_deleted() {
    let output = roost(&[
        "device", "create", "cli-one", "cli-two", "--reason", "a trial",
    ])
    .await;
    let own = roost(&["device", "connection-string", "cli-one"]).await;
    assert!(
        output.contains(&format!("created cli-one\n  {own}")),
        "{output}"
    );
    assert!(own.contains(";DeviceId=cli-one;SharedAccessKey="), "{own}");

    let shown = roost(&["device", "show", "cli-one", "--keys"]).await;
    for part in ["enabled", "a trial", "Disconnected", own.trim()] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    let listed = roost(&["device", "list", "--json"]).await;
    assert!(listed.contains("\"deviceId\":\"cli-two\""), "{listed}");

    let swap = ["device", "regenerate-key", "cli-one", "--key", "swap"];
    roost(&swap).await;
    let output = roost(&["device", "show", "cli-one", "--keys"]).await;
    let line = output.lines().find(|line| line.contains("secondary"));
    assert!(
        line.is_some_and(|line| line.ends_with(own.trim())),
        "{output}"
    );

    assert_refused(
        &["device", "create", "cli-two"],
        "DeviceAlreadyExists (409)",
    )
    .await;
    assert_refused(&["device", "create", "cli two"], "invalid value").await;
    roost(&["device", "delete", "cli-one", "cli-two"]).await;
    for name in ["cli-one", "cli-two"] {
        let device: DeviceId = name.parse().unwrap();
        assert!(owner(1).device(&device).await.is_err(), "{name}");
        assert_refused(&["device", "show", name], "DeviceNotFound (404)").await;
    }
}

#[tokio::test]
async fn keys_and_connection_strings_come_from_files_and_pipes() {
    let folder = folder("keys");
    let first = "MDEyMzQ1Njc4OWFiY2RlZg==";
    let second = "ZmVkY2JhOTg3NjU0MzIxMA==";
    let file = path_in(&folder, "secondary");
    std::fs::write(&file, format!("{second}\r\n")).unwrap();
    let create = ["device", "create", "cli-keys", "--primary-key"];
    let arguments = [&create[..], &["-", "--secondary-key", &file, "--json"]].concat();
    let stdout = roost_with_input(&arguments, format!("{first}\n").as_bytes()).await;
    for key in [first, second] {
        assert!(stdout.contains(key), "{stdout}");
    }

    let owner = path_in(&folder, "owner");
    std::fs::write(
        &owner,
        &crate::fixture::file().connection_strings.iothubowner,
    )
    .unwrap();
    let by = format!("@{owner}");
    roost(&["device", "delete", "cli-keys", "--connection-string", &by]).await;

    let cut = first.trim_end_matches('=');
    for (given, other, cause) in [
        (cut, second, "--primary-key takes a key, a file with one"),
        ("-", "-", "another argument is `-` as well"),
        (
            first,
            "@/no/such/key",
            "--secondary-key: cannot read /no/such/key",
        ),
    ] {
        let arguments = [&create[..], &[given, "--secondary-key", other]].concat();
        let output = run(&arguments, format!("{first}\n").as_bytes()).await;
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && stderr.contains(cause),
            "{stderr}"
        );
        assert!(!stderr.contains(cut), "{stderr}");
    }
}

#[tokio::test]
async fn a_generated_token_authenticates_its_subject() {
    let device = TestDevice::create("cli-sas").await;
    let token = roost(&["sas"]).await;
    let response = owner(0)
        .request(Method::GET, "/devices/cli-sas")
        .header("Authorization", token.trim());
    assert_eq!(response.send().await.unwrap().status(), 200);

    let connect_with = |token: &str| {
        let mut connect = device.connect_packet();
        connect.password = Some(token.trim().to_owned());
        connack(&connect)
    };
    let token = roost(&["sas", "--device", "cli-sas", "--ttl", "5m"]).await;
    assert_eq!(connect_with(&token), Some(ACCEPTED));
    let token = roost(&["sas", "--device", "cli-other"]).await;
    assert_eq!(connect_with(&token), Some(NOT_AUTHORIZED));

    let own = device.credential.connection_string();
    let foreign = ["sas", "--connection-string", &own, "--device", "cli-other"];
    assert_refused(&foreign, "cannot sign for another device").await;
    assert_refused(&["sas", "--ttl", "soon"], "write for example `90s`").await;
}
