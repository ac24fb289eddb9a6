use super::method::service_string;
use super::python;

#[tokio::test]
async fn queries_see_writes_acknowledged_by_another_node() {
    for reader in 0..3 {
        let arguments = vec![
            "--writer".to_owned(),
            service_string((reader + 1) % 3),
            "--reader".to_owned(),
            service_string(reader),
            "--run".to_owned(),
            format!("sdk-query-{reader}"),
        ];
        let output = python::run("query.py", &arguments).await.unwrap();
        println!("node {reader}: {}", output.trim());
    }
}
