//! The unmodified service SDKs, with Azurite for import and export jobs.

use crate::fixture::file;
use crate::sdk::{node_js, python};

#[tokio::test]
async fn python_runs_jobs_configurations_imports_and_exports() {
    let owner = file().connection_strings.iothubowner.clone();
    let arguments = [
        "--owner".into(),
        owner,
        "--name".into(),
        "jobs-python".into(),
    ];
    python::run("jobs.py", &arguments).await.unwrap();
}

#[tokio::test]
async fn node_runs_jobs_configurations_imports_and_exports() {
    let owner = &file().connection_strings.iothubowner;
    node_js::run("jobs.js", &[("owner", owner), ("name", "jobs-node")])
        .await
        .unwrap();
}
