//! Stores device events.

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};
use bytes::Bytes;
use roost_model::plain::{Publish, PublishDigest, ReceiptRequest};
use roost_model::{BatchError, ConnectionEpoch, Record, SequenceNumber, Timestamp};

use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::AppendRejection;
use crate::sessions::{Sessions, Verdict};
use crate::table::{self, SESSION};

/// Events from many senders, in each sender's order. The replicated bytes are stored verbatim, minus any duplicate or
/// refused records, any requests for a QoS 2 receipt, and the flags of notices.
///
/// Individual records may be refused, but the operation never is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendEvents {
    /// The number of records.
    pub count: u32,
    /// The concatenated encoded records.
    pub records: Bytes,
}

/// The result of an append.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Appended {
    /// The first stored event's sequence number, or the end of the stream if none was stored.
    pub base: SequenceNumber,
    /// The refused records, by ascending index. Duplicates are acknowledged again, not listed.
    pub exceptions: Vec<(u32, AppendRejection)>,
}

impl AppendEvents {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Appended, Stop> {
        context.store_announcements()?;
        let base = context.row.next;
        let at = context.enqueue_time();
        let mut exceptions = Vec::new();
        let mut filter = RecordFilter {
            input: &self.records,
            consumed: 0,
            accepted: None,
            stored: 0,
        };
        let mut rest = self.records.clone();
        let mut index = 0;
        {
            let lock = context.sessions;
            let mut sessions = lock.write();
            while let Some(mut record) = Record::split(&mut rest).map_err(PartitionError::from)? {
                let length = record.raw().len();
                let receipt = ReceiptRequest::detach(&mut record);
                let is_notice = record.take_notice_flag();
                let verdict = if record.epoch() == ConnectionEpoch(0) {
                    admit_without_session(&record, context)?
                } else if is_notice && context.rules.distinguishes_notices {
                    admit_notice(&record, at, &mut sessions, context)
                } else {
                    sessions.admit(record.identity_key(), record.epoch(), record.sequence(), at)
                };
                let verdict = if Publish::is_retained(&record) {
                    let sequence = SequenceNumber(base.get() + u64::from(filter.stored));
                    retain(&record, sequence, verdict, &sessions, context)?
                } else {
                    verdict
                };
                if is_notice {
                    filter.begin_copying();
                }
                filter.push(record.raw(), length, verdict == Verdict::Store);
                if let Some(receipt) = receipt.filter(|_| verdict == Verdict::Store) {
                    write_receipt(&receipt, &record, context);
                }
                match verdict {
                    Verdict::Store if record.epoch() == ConnectionEpoch(0) => {
                        context.record_sessionless_message(record.identity_key(), at)?;
                    }
                    Verdict::Store => {}
                    Verdict::Duplicate => context.tally.duplicate(),
                    Verdict::Refuse(rejection) => exceptions.push((index, rejection)),
                }
                index += 1;
            }
        }
        if index != self.count {
            return Err(PartitionError::Records(BatchError::CountMismatch).into());
        }
        // Retained messages already refer to sequence numbers counted from `base`.
        debug_assert_eq!(context.row.next, base);
        context.tally.refused(exceptions.len());
        if filter.stored > 0 {
            context.store_events(filter.stored, filter.records())?;
        }
        if context.sessions.read().has_corrected_time() {
            context.write_sessions();
        }
        Ok(Appended { base, exceptions })
    }
}

fn write_receipt(request: &ReceiptRequest, record: &Record, context: &mut Context<'_>) {
    let key = request.entry_key();
    if context.rules.digests_receipts
        && let Some(publish) = Publish::of(record)
    {
        context.put_entry(&key, &PublishDigest::of(&publish));
    } else {
        context.put_entry(&key, &());
    }
}

/// Retains an admitted record, or refuses it if a limit on retained messages is reached.
fn retain(
    record: &Record,
    sequence: SequenceNumber,
    verdict: Verdict,
    sessions: &Sessions,
    context: &mut Context<'_>,
) -> Result<Verdict, PartitionError> {
    let refused = Verdict::Refuse(AppendRejection::RetainedLimit);
    match verdict {
        Verdict::Duplicate if context.may_have_been_refused(record)? => Ok(refused),
        Verdict::Store if !context.retain(record, sequence)? => {
            context.record_refusal(record)?;
            // Persist the consumed sequence number: there is no event from which to recover it after a restart.
            write_session(record.identity_key(), sessions, context);
            Ok(refused)
        }
        other => Ok(other),
    }
}

fn admit_notice(
    record: &Record,
    at: Timestamp,
    sessions: &mut Sessions,
    context: &mut Context<'_>,
) -> Verdict {
    let key = record.identity_key();
    let verdict = sessions.admit_notice(key, record.epoch(), record.sequence(), at);
    if verdict == Verdict::Store {
        write_session(key, sessions, context);
    }
    verdict
}

fn write_session(key: &[u8], sessions: &Sessions, context: &mut Context<'_>) {
    if let Some(state) = sessions.get(key) {
        context
            .tx
            .put_unread(SESSION, key, &table::session::encode(state));
    }
}

fn admit_without_session(
    record: &Record,
    context: &Context<'_>,
) -> Result<Verdict, PartitionError> {
    let unknown = Verdict::Refuse(AppendRejection::UnknownIdentity);
    let sender = context.identity_by_key(record.identity_key())?;
    let Some(sender) = sender.filter(|sender| sender.generation == record.generation()) else {
        return Ok(unknown);
    };
    Ok(if context.is_enabled(&sender)? {
        Verdict::Store
    } else {
        Verdict::Refuse(AppendRejection::Disabled)
    })
}

/// Collects the records to store, copying only once one is dropped or changed.
struct RecordFilter<'a> {
    input: &'a [u8],
    /// Input bytes processed so far.
    consumed: usize,
    /// The accepted records; `None` until one is dropped or changed.
    accepted: Option<Vec<u8>>,
    stored: u32,
}

impl RecordFilter<'_> {
    /// Adds a record that has `length` bytes in the input.
    fn push(&mut self, record: &[u8], length: usize, store: bool) {
        if !store || record.len() != length {
            self.begin_copying();
        }
        if store {
            self.stored += 1;
            if let Some(accepted) = &mut self.accepted {
                accepted.extend_from_slice(record);
            }
        }
        self.consumed += length;
    }

    /// Must be called before adding a record that differs from the input.
    fn begin_copying(&mut self) {
        if self.accepted.is_none() {
            self.accepted = Some(self.input.get(..self.consumed).unwrap_or_default().to_vec());
        }
    }

    fn records(&self) -> &[u8] {
        self.accepted.as_deref().unwrap_or(self.input)
    }
}

impl Encode for AppendEvents {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.count.encode(encoder)?;
        self.records[..].encode(encoder)
    }
}

impl<Context> Decode<Context> for AppendEvents {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let count = <u32 as Decode<Context>>::decode(decoder)?;
        let records = <Vec<u8> as Decode<Context>>::decode(decoder)?;
        Ok(Self {
            count,
            records: records.into(),
        })
    }
}

bincode::impl_borrow_decode!(AppendEvents);
