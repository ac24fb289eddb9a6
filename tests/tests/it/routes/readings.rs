//! Readings and decoded bodies in PostgreSQL, InfluxDB and a webhook. The scenarios are in `tests/python`.

use crate::sdk::python::run_scenarios;

#[tokio::test]
async fn endpoints_get_readings_and_decoded_bodies() {
    run_scenarios("routed_readings.py", "it-routed-readings", "127.0.83.41").await;
}

#[tokio::test]
async fn the_grafana_guide_charts_the_readings_of_the_demo() {
    run_scenarios("grafana_guide.py", "it-grafana-guide", "127.0.83.42").await;
}
