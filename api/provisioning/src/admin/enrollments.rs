//! Service API requests for individual enrollments and groups.

use std::collections::BTreeSet;
use std::ops::Bound;

use roost_admin::provisioning as api;
use roost_model::kv::Keyspace;
use roost_model::{Action, ErrorCode, Precondition};
use serde_json::{Value, json};

use super::change::{Change, Mode};
use super::{Administration, Page};
use crate::catalog::Catalog;
use crate::enrollment::{Detail, Enrollment, EnrollmentKind};
use crate::error::Error;
use crate::id::{Id, excerpt};
use crate::registration::Registration;
use crate::store::{Cursor, Store, decode};

/// The maximum number of enrollments in a bulk operation.
pub const MAX_BULK_CHANGES: usize = 1000;

impl Administration {
    /// Returns an enrollment without its keys.
    ///
    /// # Errors
    /// 404201 if there is none.
    pub async fn enrollment_json(&self, kind: EnrollmentKind, id: &str) -> Result<Value, Error> {
        let (enrollment, registration) = self.find(kind, id).await?;
        Ok(self.show(&enrollment, registration.as_ref(), self.detail(false)))
    }

    /// Returns an enrollment's keys or certificates.
    ///
    /// # Errors
    /// 404201 if there is none.
    pub async fn attestation_json(&self, kind: EnrollmentKind, id: &str) -> Result<Value, Error> {
        Ok(self
            .find(kind, id)
            .await?
            .0
            .attestation
            .show(self.shows_secrets))
    }

    /// Creates or replaces an enrollment, and returns it with its keys.
    ///
    /// # Errors
    /// 400004 with the name of an invalid field, 401002 for a twin or webhook without the permission, 409000 for the
    /// certificate of another group or for a replacement without a precondition that the hub requires, 412001 when the precondition fails.
    pub async fn put_enrollment_json(
        &self,
        kind: EnrollmentKind,
        id: &str,
        document: api::Enrollment,
        precondition: Precondition,
    ) -> Result<Value, Error> {
        let id = Id::parse(kind.id_field(), id)?;
        if let Some(other) = document_id(kind, &document).filter(|other| !id.matches(other)) {
            let problem = format!(
                "the body has {:?}; it must be {:?}, as in the path",
                excerpt(other),
                id.as_str()
            );
            return Err(Error::field(kind.id_field(), problem));
        }
        let is_creation = precondition == Precondition::None && self.requires_if_match()?;
        let change = Change {
            id,
            mode: if is_creation { Mode::PutNew } else { Mode::Put },
            document,
            precondition,
        };
        let stored = self.apply_one(kind, change).await?;
        let detail = Detail {
            full_url: false,
            ..self.detail(true)
        };
        Ok(stored
            .map(|stored| stored.show(&self.edge, detail))
            .unwrap_or_default())
    }

    /// Returns whether storing `document` would disable an enrollment, or replace its keys or certificates.
    ///
    /// # Errors
    /// 404201 if there is none, 400004 for an invalid document.
    pub async fn is_revocation(
        &self,
        kind: EnrollmentKind,
        id: &str,
        document: api::Enrollment,
    ) -> Result<bool, Error> {
        let (before, _) = self.find(kind, id).await?;
        let settings = self.settings().await?;
        let catalog = Catalog::of(&self.edge)?;
        let after =
            self.parser(kind, &settings, &catalog)
                .parse(&before.id, document, Some(&before))?;
        Ok((before.is_enabled && !after.is_enabled) || before.attestation != after.attestation)
    }

    /// Deletes an enrollment. Its devices and their registrations stay.
    ///
    /// # Errors
    /// 404201 if there is none, 412001 when the precondition fails.
    pub async fn delete_enrollment(
        &self,
        kind: EnrollmentKind,
        id: &str,
        precondition: Precondition,
    ) -> Result<(), Error> {
        let change = Change {
            id: Id::parse(kind.id_field(), id)?,
            mode: Mode::Delete,
            document: api::Enrollment::default(),
            precondition,
        };
        self.apply_one(kind, change).await.map(drop)
    }

    /// Applies a batch of changes, each of which succeeds or fails independently.
    ///
    /// # Errors
    /// 400004 for an unknown mode, and for no or too many changes.
    pub async fn bulk(
        &self,
        kind: EnrollmentKind,
        operation: api::BulkEnrollmentOperation,
    ) -> Result<api::BulkEnrollmentResult, Error> {
        let (mode, has_etags) = bulk_mode(operation.mode.as_deref().unwrap_or_default())?;
        let (field, documents) = match kind {
            EnrollmentKind::Individual => ("enrollments", operation.enrollments),
            EnrollmentKind::Group => (
                "enrollmentGroups",
                operation.enrollment_groups.or(operation.enrollments),
            ),
        };
        let documents = documents.unwrap_or_default();
        if !(1..=MAX_BULK_CHANGES).contains(&documents.len()) {
            let problem = format!(
                "has {} items; it must have 1 to {MAX_BULK_CHANGES}",
                documents.len()
            );
            return Err(Error::field(field, problem));
        }
        let mut changes = Vec::new();
        let mut errors = Vec::new();
        let mut seen = BTreeSet::new();
        for document in documents {
            let text = document_id(kind, &document).unwrap_or_default();
            match Id::parse(kind.id_field(), text) {
                Ok(id) if seen.insert(id.key()) => {
                    let precondition = match (has_etags, document.etag.as_deref()) {
                        (true, None) => Precondition::Never,
                        (true, etag) => Precondition::from_if_match(etag),
                        (false, _) => Precondition::None,
                    };
                    changes.push(Change {
                        id,
                        mode,
                        document,
                        precondition,
                    });
                }
                Ok(_) => {
                    let error = Error::new(
                        ErrorCode::DeviceDefinedMultipleTimes,
                        "the id appears twice in the request",
                    );
                    errors.push(bulk_error(kind, text, &error));
                }
                Err(error) => errors.push(bulk_error(kind, text, &error)),
            }
        }
        for (change, result) in self.apply(kind, &changes).await? {
            if let Err(error) = result {
                errors.push(bulk_error(kind, change.id.as_str(), &error));
            }
        }
        Ok(api::BulkEnrollmentResult {
            is_successful: errors.is_empty(),
            errors,
        })
    }

    /// Returns a page of enrollments. Set `with_secrets` for an export.
    ///
    /// # Errors
    /// 400004 for a query other than `*`, 401002 for secrets without RegistryWrite.
    pub async fn enrollments_json(
        &self,
        kind: EnrollmentKind,
        query: &str,
        continuation: Option<&str>,
        max: usize,
        with_secrets: bool,
    ) -> Result<Page<Value>, Error> {
        check_query(query)?;
        if with_secrets && !self.permissions.allows(Action::WriteEnrollments) {
            return Err(Error::not_permitted(
                "includeKeys needs a policy with the permission RegistryWrite, or the role registry-contributor",
            ));
        }
        let detail = self.detail(with_secrets);
        if kind == EnrollmentKind::Group {
            let catalog = Catalog::of(&self.edge)?;
            let start = continuation.map_or(Bound::Unbounded, Bound::Excluded);
            let mut rest = catalog.groups.range::<str, _>((start, Bound::Unbounded));
            let page: Vec<_> = rest.by_ref().take(max).collect();
            return Ok(Page {
                items: page
                    .iter()
                    .map(|(_, group)| group.show(&self.edge, detail))
                    .collect(),
                continuation: rest.next().and(page.last()).map(|(id, _)| (*id).clone()),
            });
        }
        let store = Store(&self.edge);
        let (batches, next) = store
            .list(Keyspace::Enrollment, &[], Cursor::parse(continuation)?, max)
            .await?;
        let mut items = Vec::new();
        for batch in &batches {
            let registrations = store.registrations_of(batch, 0).await?;
            for (entry, registration) in batch.entries.iter().zip(&registrations) {
                items.push(self.show(&decode(entry)?.value, registration.as_ref(), detail));
            }
        }
        let continuation = next.map(|cursor| cursor.token());
        Ok(Page {
            items,
            continuation,
        })
    }

    async fn find(
        &self,
        kind: EnrollmentKind,
        id: &str,
    ) -> Result<(Enrollment, Option<Registration>), Error> {
        let id = Id::parse(kind.id_field(), id)?;
        let (enrollment, row) = match kind {
            EnrollmentKind::Individual => {
                Store(&self.edge).enrollment_and_registration(&id).await?
            }
            EnrollmentKind::Group => {
                let catalog = Catalog::of(&self.edge)?;
                (
                    catalog
                        .groups
                        .get(&id.key())
                        .map(|group| Enrollment::clone(group)),
                    None,
                )
            }
        };
        let enrollment = enrollment.ok_or_else(|| Error::not_found(kind.name(), id.as_str()))?;
        Ok((enrollment, row.map(|row| row.value)))
    }

    fn show(
        &self,
        enrollment: &Enrollment,
        registration: Option<&Registration>,
        detail: Detail,
    ) -> Value {
        let mut document = enrollment.show(&self.edge, detail);
        if let Some(registration) = registration {
            document["registrationState"] = json!(registration.state(&self.edge));
        }
        document
    }
}

fn document_id(kind: EnrollmentKind, document: &api::Enrollment) -> Option<&str> {
    match kind {
        EnrollmentKind::Individual => document.registration_id.as_deref(),
        EnrollmentKind::Group => document.enrollment_group_id.as_deref(),
    }
}

/// Parses a bulk mode, and also returns whether the mode checks ETags. `update` creates missing enrollments too.
fn bulk_mode(name: &str) -> Result<(Mode, bool), Error> {
    match name.to_ascii_lowercase().as_str() {
        "create" => Ok((Mode::Create, false)),
        "update" => Ok((Mode::Put, false)),
        "updateifmatchetag" => Ok((Mode::Put, true)),
        "delete" => Ok((Mode::Delete, false)),
        _ => Err(Error::field(
            "mode",
            format!(
                "unknown mode {:?}: expected create, update, updateIfMatchETag or delete",
                excerpt(name)
            ),
        )),
    }
}

fn bulk_error(kind: EnrollmentKind, id: &str, error: &Error) -> api::BulkEnrollmentError {
    let id = |expected_kind| (kind == expected_kind).then(|| excerpt(id));
    api::BulkEnrollmentError {
        registration_id: id(EnrollmentKind::Individual),
        enrollment_group_id: id(EnrollmentKind::Group),
        error_code: error.code().number(),
        error_status: error.message().to_owned(),
    }
}

/// Accepts the select-all queries that the SDK samples and `az` send.
fn check_query(query: &str) -> Result<(), Error> {
    let lower = query.to_ascii_lowercase();
    let statement = query_from_python_dict(&lower).unwrap_or(&lower);
    let statement = statement.trim_end().trim_end_matches(';');
    match statement.split_whitespace().collect::<Vec<_>>().as_slice() {
        []
        | ["*"]
        | ["select", "*"]
        | ["select", "*", "from", "enrollments" | "enrollmentgroups"] => Ok(()),
        _ => Err(Error::field(
            "query",
            format!(
                "{:?} is not supported: expected `*` or `SELECT *`",
                excerpt(query)
            ),
        )),
    }
}

/// Extracts the query from a printed Python dictionary. `az` sends `{'additional_properties': {}, 'query': 'SELECT *'}`.
fn query_from_python_dict(text: &str) -> Option<&str> {
    let (_, rest) = text.strip_prefix('{')?.split_once("'query': '")?;
    rest.split_once('\'').map(|(query, _)| query)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_queries_for_all_enrollments_are_accepted() {
        for (query, is_accepted) in [
            ("*", true),
            ("select * FROM enrollmentGroups; ", true),
            ("{'additional_properties': {}, 'query': 'SELECT *'}", true),
            ("{'query': '*', 'additional_properties': {}}", true),
            ("{'query': 'SELECT * WHERE x = 1'}", false),
            ("{'query': \"SELECT * WHERE x = 'a'\"}", false),
            ("SELECT * FROM devices", false),
        ] {
            assert_eq!(check_query(query).is_ok(), is_accepted, "{query}");
        }
    }
}
