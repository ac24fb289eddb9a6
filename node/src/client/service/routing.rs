//! A hub's routing document, read, changed and put back under its entity tag.

use anyhow::{Context as _, bail};
use reqwest::{Method, StatusCode};
use roost_model::nearest::{Reach, nearest};
use serde_json::{Value, json};

use super::{ServiceClient, ServiceError};

const PATH: [&str; 2] = ["admin", "routing"];

/// As the hub shows it: secrets are masks, which the hub leaves unchanged.
#[derive(Debug)]
pub(crate) struct RoutingDocument(pub(crate) Value);

impl ServiceClient {
    pub(crate) async fn routing(&self) -> Result<RoutingDocument, ServiceError> {
        self.get(&PATH, &[])
            .await?
            .json()
            .await
            .map(RoutingDocument)
    }

    /// Posts to a path below an endpoint, about one event or all.
    pub(crate) async fn post_to_endpoint(
        &self,
        name: &str,
        path: &[&str],
        event: Option<&str>,
    ) -> Result<(), ServiceError> {
        let path = [&PATH[..], &["endpoints", name], path].concat();
        let query = Vec::from_iter(event.map(|event| ("event", event)));
        self.upload(&path, &query, Vec::new().into())
            .await
            .map(drop)
    }

    /// Makes a change, again if somebody else's has come between.
    pub(crate) async fn change_routing(
        &self,
        change: impl Fn(&mut RoutingDocument) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        loop {
            let answer = self.get(&PATH, &[]).await?;
            let etag = answer.header("etag").map(str::to_owned);
            let mut document = RoutingDocument(answer.json().await?);
            change(&mut document)?;
            match self
                .send_json_if(Method::PUT, &PATH, &document.0, etag.as_deref())
                .await
            {
                Err(ServiceError::Refused(refusal))
                    if refusal.status == StatusCode::PRECONDITION_FAILED => {}
                put => return Ok(put.map(drop)?),
            }
        }
    }
}

impl RoutingDocument {
    /// The list at a JSON pointer, such as `/routes`.
    pub(crate) fn list(&mut self, pointer: &str) -> anyhow::Result<&mut Vec<Value>> {
        let list = self.0.pointer_mut(pointer).and_then(Value::as_array_mut);
        list.with_context(|| format!("the hub's routing has no {pointer}"))
    }

    /// The index in a list of the entry whose `member` is `name`, in any case.
    pub(crate) fn place(
        &mut self,
        pointer: &str,
        member: &str,
        name: &str,
    ) -> anyhow::Result<usize> {
        let names = self
            .list(pointer)?
            .iter()
            .map(|entry| text_of(entry, member));
        find(pointer.trim_matches(['/', 's']), names.collect(), name)
    }

    pub(crate) fn route(&mut self, name: &str) -> anyhow::Result<&mut Value> {
        let place = self.place("/routes", "name", name)?;
        Ok(&mut self.list("/routes")?[place])
    }

    pub(crate) fn endpoints(&mut self) -> Vec<&mut Value> {
        let lists = self.0["endpoints"].as_object_mut().into_iter().flatten();
        lists
            .filter_map(|(_, list)| list.as_array_mut())
            .flatten()
            .collect()
    }

    /// Everything in it, each as `endpoint archive` and so on.
    pub(crate) fn names(&mut self) -> anyhow::Result<Vec<String>> {
        let endpoints = self.endpoints().into_iter();
        let mut names: Vec<_> = endpoints
            .map(|one| format!("endpoint {}", text_of(one, "name")))
            .collect();
        for (what, pointer, member) in [
            ("route", "/routes", "name"),
            ("enrichment", "/enrichments", "key"),
        ] {
            names.extend(
                self.list(pointer)?
                    .iter()
                    .map(|one| format!("{what} {}", text_of(one, member))),
            );
        }
        names.extend(
            self.0
                .get("fallbackRoute")
                .map(|_| "the fallback route".to_owned()),
        );
        Ok(names)
    }

    pub(crate) fn endpoint(&mut self, name: &str) -> anyhow::Result<&mut Value> {
        let mut all = self.endpoints();
        let place = find(
            "endpoint",
            all.iter().map(|one| text_of(one, "name")).collect(),
            name,
        )?;
        Ok(all.swap_remove(place))
    }

    /// Removes an endpoint; with `force` also from the routes and enrichments that name it.
    pub(crate) fn remove_endpoint(&mut self, name: &str, force: bool) -> anyhow::Result<()> {
        self.endpoint(name)?;
        let is_it = |given: &Value| {
            given
                .as_str()
                .is_some_and(|given| given.eq_ignore_ascii_case(name))
        };
        let lists = self.0["endpoints"].as_object_mut().into_iter().flatten();
        for list in lists.filter_map(|(_, list)| list.as_array_mut()) {
            list.retain(|endpoint| !is_it(&endpoint["name"]));
        }
        let before = self.0.clone();
        for pointer in ["/routes", "/enrichments"] {
            self.list(pointer)?.retain_mut(|entry| {
                entry["endpointNames"].as_array_mut().is_some_and(|names| {
                    names.retain(|given| !is_it(given));
                    !names.is_empty()
                })
            });
        }
        if is_it(&self.0["fallbackRoute"]["endpointNames"][0]) {
            self.0["fallbackRoute"] = json!(null);
        }
        if !force && self.0 != before {
            bail!(
                "routes or enrichments name the endpoint {name}; --force takes it out of them, and deletes those that are left without one"
            );
        }
        Ok(())
    }
}

/// Empty if the field is not a string.
pub(crate) fn text_of<'v>(entry: &'v Value, member: &str) -> &'v str {
    entry[member].as_str().unwrap_or_default()
}

fn find(what: &str, names: Vec<&str>, name: &str) -> anyhow::Result<usize> {
    let place = names.iter().position(|one| one.eq_ignore_ascii_case(name));
    place.with_context(|| match nearest(name, names, Reach::Mistyped) {
        Some(meant) => format!("there is no {what} {name}, did you mean {meant}?"),
        None => format!("there is no {what} {name}"),
    })
}
