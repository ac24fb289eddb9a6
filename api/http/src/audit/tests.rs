use actix_web::HttpMessage;
use actix_web::http::Method;
use actix_web::test::TestRequest;
use roost_model::Action;

use super::Record;
use crate::dispatch::begin_audit;
use crate::error::ApiError;
use crate::respond;
use crate::route::{self, Access};
use crate::router;

#[test]
fn changes_and_reads_of_keys_are_audited() {
    for route in route::all() {
        let action = route.audited_action(false);
        let is_change = match route.access {
            // Reading a partition's log is not audited: it is polled, and needs a backup slot, whose creation is
            // audited.
            _ if route.template == "/admin/backup/partitions/{p}/log" => false,
            // The same holds for the requests of the hub's other site, whose registration is audited.
            _ if route.template == "/admin/hub/standby/peer" => false,
            _ if route.template.starts_with("/admin/backup/slots") => route.method != Method::GET,
            _ if route.method == Method::GET => {
                ["/admin/backup/", "/admin/export", "/admin/policies/"]
                    .iter()
                    .any(|start| route.template.starts_with(start))
            }
            _ if route.template.contains("/$test") => false,
            _ if route.template == "/admin/token-test" => false,
            Access::Service(
                Action::WriteDevices | Action::WriteEnrollments | Action::ManageHub,
            )
            | Access::Modules(_)
            | Access::Operator => true,
            Access::Service(_) => {
                let suffixes = [
                    "/consumerGroups/{cg}",
                    "/files/{path}",
                    "/configurations/{id}",
                    "/measurements/{name}",
                    "/summaries",
                    "/decoders/{name}",
                    "/applyConfigurationContent",
                    "/messages/retained",
                ];
                suffixes
                    .iter()
                    .any(|suffix| route.template.ends_with(suffix))
                    || route.template.contains("/streams/")
                    || route.template.contains("/kafkaGroups/")
                    || route.template.starts_with("/jobs/")
                    || route.template.starts_with("/alarms/")
            }
            Access::Gateway => route.method == Method::PUT || route.template.contains("/delete"),
            Access::File(_) => route.method == Method::DELETE,
            _ => false,
        };
        assert_eq!(action.is_some(), is_change, "{route:?}");
    }
}

fn record(method: Method, uri: &str) -> (actix_web::HttpRequest, Option<super::PendingRecord>) {
    let request = TestRequest::with_uri(uri).method(method.clone());
    let request = request.to_http_request();
    let found = router::find(&method, request.uri().path()).unwrap();
    let pending = begin_audit(&request, &found);
    (request, pending)
}

#[test]
fn a_record_takes_its_name_from_the_path() {
    for (method, uri, name) in [
        (
            Method::DELETE,
            "/devices/lamp/modules/filter",
            "lamp/filter",
        ),
        (
            Method::POST,
            "/admin/policies/service/keys/primary/regenerate",
            "service/primary",
        ),
        (Method::PATCH, "/admin/hub", ""),
    ] {
        let (request, pending) = record(method, uri);
        assert!(pending.is_some(), "{uri}");
        assert_eq!(Record::take(&request).unwrap().name, name);
    }
    let (_, pending) = record(Method::PATCH, "/twins/lamp");
    assert!(pending.is_none(), "routine traffic is not audited");
}

#[test]
fn a_bulk_change_is_done_refused_or_partial() {
    let (request, pending) = record(Method::POST, "/devices");
    let result = |succeeded, failed| {
        Record::set_counts(&request, succeeded, failed);
        let record = request.extensions().get::<Record>().cloned().unwrap();
        assert!(record.counts.is_some());
        record.result()
    };
    assert_eq!(result(3, 0), "done");
    assert_eq!(result(0, 3), "refused");
    assert_eq!(result(2, 1), "done in part");
    drop(pending);
    assert!(
        Record::take(&request).is_none(),
        "the record is written only once"
    );
}

#[test]
fn refusals_are_logged_with_the_clients_tracking_id() {
    let error = ApiError::missing("nothing");
    let tracking = error.tracking().id();
    let refused = super::Refusal::of(&Err(error)).unwrap();
    assert_eq!(refused.tracking, tracking);
    assert!(super::Refusal::of(&respond::no_content()).is_none());
}
