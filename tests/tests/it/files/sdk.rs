//! The unmodified SDKs.

use super::{delete, listed};
use crate::fixture::{NOTIFICATIONS, TestDevice, file, owner};
use crate::sdk::{node_js, python};

async fn assert_files(device: &TestDevice, expected: &[(&str, u64)]) {
    let expected = expected
        .iter()
        .map(|(name, size)| (format!("{}/{name}", device.id), *size));
    assert_eq!(
        listed(&owner(1), &format!("{}/", device.id)).await,
        Vec::from_iter(expected)
    );
    delete(&owner(2), &format!("{}/large.bin", device.id)).await;
}

#[tokio::test]
async fn python_uploads_with_its_storage_client() {
    let device = TestDevice::create("files-python").await;
    let ca = file().ca.display().to_string();
    let arguments = [
        "--device".into(),
        device.credential.connection_string(),
        "--ca".into(),
        ca,
    ];
    python::run("file_upload.py", &arguments).await.unwrap();
    let expected = [
        ("100% #1?.txt", 10_000),
        ("empty", 0),
        ("large.bin", 250_000_000),
        ("logs/März 日誌.txt", 10_000),
        ("twice.txt", 10),
    ];
    assert_files(&device, &expected).await;
}

#[tokio::test]
async fn node_uploads_and_its_back_end_is_notified() {
    let _guard = NOTIFICATIONS.lock().await;
    let device = TestDevice::create("files-node").await;
    let own = device.credential.connection_string();
    let service = &file().connection_strings.service;
    node_js::run("file_upload.js", &[("device", &own), ("service", service)])
        .await
        .unwrap();
    let expected = [
        ("empty", 0),
        ("large.bin", 250_000_000),
        ("logs/boot 1.txt", 10_000),
        ("own+1.txt", 10_000),
    ];
    assert_files(&device, &expected).await;
}
