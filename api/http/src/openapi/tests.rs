use std::collections::BTreeSet;
use std::path::Path;

use roost_model::{Action, Permissions};
use serde_json::Value;

use super::generate::generate;
use crate::bounds::{Quota, Rate, Size};
use crate::route::{self, Access};

const UPDATE: &str = "ROOST_UPDATE=1 make unit P=http T=openapi";

fn document() -> Value {
    serde_json::from_str(&generate()).unwrap()
}

#[test]
fn the_document_has_exactly_the_routes_of_the_table() {
    let document = document();
    let mut documented = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for method in item
            .as_object()
            .unwrap()
            .keys()
            .filter(|key| *key != "parameters")
        {
            documented.insert(format!("{} {path}", method.to_uppercase()));
        }
    }
    let table: BTreeSet<_> = route::all()
        .map(|route| format!("{} {}", route.method, route.template))
        .collect();
    assert_eq!(documented, table);
}

#[test]
fn a_variant_has_its_own_path_and_the_rest_of_its_base() {
    let document = document();
    let base = &document["paths"]["/twins/{id}"]["patch"];
    let variant = &document["paths"]["/twins/{id}/modules/{mid}"]["put"];
    let parameters = variant["parameters"].as_array().unwrap().iter();
    let names = Vec::from_iter(parameters.map(|parameter| parameter["name"].as_str().unwrap()));
    assert_eq!(names, ["id", "mid", "If-Match"]);
    assert_eq!(variant["operationId"], "replaceModuleTwin");
    assert_eq!(variant["requestBody"], base["requestBody"]);
    assert_eq!(variant["responses"], base["responses"]);
    assert!(!document.to_string().contains("x-variant-of"));
}

/// Checks the committed document, not the generated one.
#[test]
fn documented_permissions_match_the_route_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json");
    let committed: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let mut in_document = BTreeSet::new();
    for (path, item) in committed["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let security = operation["security"].as_array().unwrap();
            let roles = security
                .first()
                .and_then(|entry| entry.get("SharedAccessSignature"));
            let roles = roles.map(|roles| {
                let roles = roles.as_array().unwrap().iter();
                let roles =
                    roles.map(|role| role.as_str().unwrap().parse::<Permissions>().unwrap());
                roles.fold(Permissions::NONE, Permissions::union)
            });
            in_document.insert((
                method.to_uppercase(),
                path.clone(),
                roles.map(|r| r.to_string()),
            ));
        }
    }
    let in_table: BTreeSet<_> = route::all()
        .map(|route| {
            let needed = match route.access {
                Access::Device | Access::Gateway | Access::Registration => {
                    Some(Permissions::DEVICE_CONNECT)
                }
                access => access.actions().map(|actions| {
                    actions
                        .iter()
                        .map(Action::rights)
                        .fold(Permissions::NONE, Permissions::union)
                }),
            };
            let method = route.method.to_string();
            (
                method,
                route.template.to_owned(),
                needed.map(|needed| needed.to_string()),
            )
        })
        .collect();
    assert_eq!(in_document, in_table);
}

#[test]
fn documented_query_parameters_match_the_route_table() {
    let document = document();
    for route in route::all() {
        let operation = &document["paths"][route.template][route.method.as_str().to_lowercase()];
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        let in_query = parameters.filter(|parameter| parameter["in"] == "query");
        let in_document: BTreeSet<_> = in_query
            .map(|entry| entry["name"].as_str().unwrap())
            .collect();
        let in_table: BTreeSet<_> = route.query.iter().copied().collect();
        assert_eq!(in_document, in_table, "{route:?}");
    }
}

#[test]
fn routes_that_iot_hub_lacks_are_marked_in_their_summary() {
    let document = document();
    for route in route::all() {
        let operation = &document["paths"][route.template][route.method.as_str().to_lowercase()];
        let is_marked = operation["summary"]
            .as_str()
            .unwrap_or_default()
            .contains("Roost extension");
        assert_eq!(is_marked, route.is_extension(), "{route:?}");
    }
}

#[test]
fn every_response_is_described() {
    let document = document();
    for item in document["paths"].as_object().unwrap().values() {
        for operation in item.as_object().unwrap().values() {
            for response in operation["responses"].as_object().unwrap().values() {
                assert!(response["description"].is_string(), "{operation}");
            }
        }
    }
}

#[test]
fn operation_ids_are_unique() {
    let document = document();
    let mut names = BTreeSet::new();
    for item in document["paths"].as_object().unwrap().values() {
        for operation in item.as_object().unwrap().values() {
            assert!(
                names.insert(operation["operationId"].to_string()),
                "{operation}"
            );
        }
    }
}

#[test]
fn the_committed_document_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json");
    if std::env::var_os("ROOST_UPDATE").is_some() {
        std::fs::write(&path, generate()).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == generate(),
        "docs/openapi.json is out of date; write it with: {UPDATE}"
    );
}

#[test]
fn every_route_declares_bounds_that_agree_with_its_operation() {
    let document = document();
    for route in route::all() {
        let Some(bounds) = route.bounds() else {
            panic!("{route:?} needs bounds(size, rate, quota)");
        };
        let operation = &document["paths"][route.template][route.method.as_str().to_lowercase()];
        if operation.get("requestBody").is_some() {
            assert_ne!(bounds.size, Size::NoBody, "{route:?} has a body");
        }
        if operation["responses"].get("201").is_some() {
            assert_ne!(bounds.quota, Quota::NoGrowth, "{route:?} creates something");
        }
        if route.method.is_safe() {
            assert_eq!(bounds.quota, Quota::NoGrowth, "{route:?} only reads");
        }
        let has_rate = [
            Quota::Identities,
            Quota::Messages,
            Quota::Queue,
            Quota::Jobs,
            Quota::Enrollments,
        ];
        if has_rate.contains(&bounds.quota) {
            assert_ne!(
                bounds.rate,
                Rate::Unthrottled,
                "{route:?} needs a rate class"
            );
        }
    }
}
