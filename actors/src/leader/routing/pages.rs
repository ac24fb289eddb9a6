//! Reads events page by page, and selects those of one endpoint.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use roost_model::body::decoded_size;
use roost_model::routing::{Failure, FailureKind, Message, RoutedMessage, twin_for_conditions};
use roost_model::telemetry::Definitions;
use roost_model::{PartitionId, Record, SequenceNumber, StoredBatch};
use roost_partition::{PartitionError, Reader};
use serde_json::Value as Json;

use super::rules::Rules;
use super::{backlog, read, unreadable};
use crate::leader::Leadership;

/// A page ends with the batch that reaches either limit.
const PAGE_EVENTS: usize = 4096;
const PAGE_BYTES: usize = 512 << 10;
/// A page ends early if its bodies inflate to this size.
const INFLATED_BYTES: usize = 2 << 20;
/// A selection ends once it reaches this size. Enrichments can make it much larger than its page.
const SELECTION_BYTES: usize = 1 << 20;
/// The number of twins that are cached while one page is evaluated.
const CACHED_TWINS: usize = 64;

/// Decoded events. Workers that share a page also share its parsed bodies.
#[derive(Debug)]
pub(super) struct Page {
    /// The page's range of events. It starts later than requested if retention has removed events.
    covers: Range<SequenceNumber>,
    messages: Vec<(Arc<Message>, Record)>,
    definitions: Arc<Definitions>,
}

/// The messages of a page that one endpoint gets.
#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) covers: Range<SequenceNumber>,
    pub(super) messages: Vec<RoutedMessage>,
    /// The numbers in `covers` that have no event, because of a restore or of damage.
    pub(super) missing: Vec<Range<SequenceNumber>>,
    /// The number of times that a condition evaluated to undefined.
    pub(super) undefined: u64,
    pub(super) first_undefined: Option<(String, String)>,
}

/// Selects an endpoint's messages from the first page of `range`. Conditions that evaluate to undefined are counted
/// only for events at or after `counted_to`. With `readings`, the messages have the readings of those measurements.
pub(super) async fn select(
    leadership: &Leadership,
    (rules, readings): (&Rules, &[String]),
    range: Range<SequenceNumber>,
    counted_to: SequenceNumber,
) -> Result<Selection, Failure> {
    let page = page_at(leadership, range.start).await?;
    if let Some(name) = readings
        .iter()
        .find(|it| !page.definitions.measurements.contains_key(*it))
    {
        let reason = format!("there is no measurement {name}");
        return Err(Failure::new(FailureKind::InternalError, reason));
    }
    let (rules, readings) = (rules.clone(), readings.to_vec());
    read(leadership, move |reader| {
        page.select((&rules, &readings), range, counted_to, reader)
    })
    .await
}

async fn page_at(leadership: &Leadership, from: SequenceNumber) -> Result<Arc<Page>, Failure> {
    if backlog(leadership, from) > PAGE_EVENTS as u64 {
        return Page::read(leadership, from).await;
    }
    let mut newest = leadership.state.route_workers.newest_page.lock().await;
    let definitions = leadership.context.definitions();
    let is_current = |page: &&Arc<Page>| {
        page.covers.contains(&from) && Arc::ptr_eq(&page.definitions, &definitions)
    };
    match newest.as_ref().filter(is_current) {
        Some(page) => Ok(Arc::clone(page)),
        None => Ok(Arc::clone(
            newest.insert(Page::read(leadership, from).await?),
        )),
    }
}

impl Page {
    async fn read(leadership: &Leadership, from: SequenceNumber) -> Result<Arc<Page>, Failure> {
        let (partition, definitions) = (leadership.partition(), leadership.context.definitions());
        let page = read(leadership, move |reader| {
            let end = reader.bounds().next;
            let batches = reader.events(from, PAGE_EVENTS, PAGE_BYTES)?;
            // If there are no batches, the range holds only sequence numbers that a restore skipped.
            let first = batches
                .first()
                .map_or(end, |batch| batch.header.base_sequence);
            let end = batches
                .last()
                .map_or(end, |batch| batch.header.next_sequence());
            let begin = reader.bounds().begin.min(first).max(from);
            let mut page = Page {
                covers: begin..end.max(begin),
                messages: Vec::new(),
                definitions,
            };
            Ok(page.decode(partition, &batches).map(|()| page))
        });
        page.await?.map(Arc::new)
    }

    fn select(
        &self,
        (rules, readings): (&Rules, &[String]),
        range: Range<SequenceNumber>,
        counted_to: SequenceNumber,
        reader: &Reader,
    ) -> Result<Selection, PartitionError> {
        let end = self.covers.end.min(range.end).min(rules.events.end);
        let mut selection = Selection {
            covers: self.covers.start.max(range.start).min(end)..end,
            ..Selection::default()
        };
        let selector = &rules.selector;
        let reads_twin = selector.reads_twin();
        // Each sender's twin, and the first event that may have another.
        let mut twins = HashMap::<_, (Json, SequenceNumber)>::new();
        let mut expected = selection.covers.start;
        let mut bytes = 0;
        for (message, record) in self
            .messages
            .iter()
            .filter(|(one, _)| (range.start..end).contains(&one.sequence))
        {
            if expected < message.sequence {
                selection.missing.push(expected..message.sequence);
            }
            expected = message.sequence.next();
            if twins.len() > CACHED_TWINS {
                twins.clear();
            }
            let twin = if reads_twin && selector.has_source(message.kind()) {
                let (twin, until) = twins.entry(&message.sender).or_default();
                let event = message.sequence.max(rules.twins_from);
                if event >= *until {
                    let (stored, next) = reader.twin_at(&message.sender, event)?;
                    (*twin, *until) = (twin_for_conditions(stored.view()), next);
                }
                &*twin
            } else {
                &Json::Null
            };
            let selected = selector.select(message, twin, |route| {
                if message.sequence >= counted_to {
                    selection.undefined += 1;
                    selection
                        .first_undefined
                        .get_or_insert_with(|| (route.to_owned(), message.id()));
                }
            });
            let selected = match selected {
                Some(it) if !readings.is_empty() => {
                    it.into_readings(record, readings, &self.definitions)
                }
                other => other,
            };
            bytes += selected.as_ref().map_or(0, RoutedMessage::size);
            selection.messages.extend(selected);
            if bytes >= SELECTION_BYTES {
                selection.covers.end = message.sequence.next();
                break;
            }
        }
        if expected < selection.covers.end {
            selection.missing.push(expected..selection.covers.end);
        }
        Ok(selection)
    }

    fn decode(&mut self, partition: PartitionId, batches: &[StoredBatch]) -> Result<(), Failure> {
        let mut inflated = 0;
        for batch in batches {
            for record in batch {
                let (sequence, record) = record.map_err(unreadable)?;
                if inflated >= INFLATED_BYTES {
                    self.covers.end = sequence;
                    return Ok(());
                }
                inflated += decoded_size(&record) - record.raw().len();
                let message =
                    Message::decode(partition, sequence, batch.header.enqueued_at, &record);
                let message = message
                    .map_err(unreadable)?
                    .with_decoders(&record, &self.definitions.decoders);
                self.messages.push((Arc::new(message), record));
            }
        }
        Ok(())
    }
}
