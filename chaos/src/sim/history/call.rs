//! The calls of a simulated hub's clients, and their outcomes.

use std::fmt;

use roost_actors::HubError;
use roost_edge::Refusal;
use roost_model::{
    ConnectionEpoch, ErrorCode, FeedbackStatus, Level, PartitionId, Timestamp, UnitId,
};

/// Something that a client asks for. Texts are of the workload's own making.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// A device connects with a credential that runs out at some time.
    Attach {
        device: String,
        expires_at: Timestamp,
    },
    /// A device sends the event of this number in its session.
    Send {
        device: String,
        epoch: ConnectionEpoch,
        number: u64,
    },
    /// A back end writes a value, over whatever version there is or over this one.
    Write {
        register: Register,
        device: String,
        value: u64,
        expected: Option<u64>,
    },
    /// A back end reads a value.
    Read { register: Register, device: String },
    /// An operator grants or revokes a device's access.
    Admit { device: String, access: Access },
    /// A device's session is told the version of its desired properties.
    Notice {
        device: String,
        epoch: ConnectionEpoch,
        version: u64,
    },
    /// A back end invokes a direct method.
    Invoke { device: String, number: u64 },
    /// A device executes a direct method.
    Perform { device: String, number: u64 },
    /// A back end sends a device a message, with an optional expiry.
    Enqueue {
        device: String,
        message: u64,
        expires_at: Option<Timestamp>,
    },
    /// A device asks for its next message.
    Receive { device: String },
    /// A device completes a message.
    Complete { device: String, message: u64 },
    /// A device's session is given a message.
    Deliver {
        device: String,
        epoch: ConnectionEpoch,
        message: u64,
    },
    /// A back end receives feedback.
    ReceiveFeedback,
    /// A back end completes a feedback batch.
    CompleteFeedback { messages: Vec<u64> },
    /// A leader proposes what was decided in a term that has passed.
    Propose { partition: PartitionId, term: u64 },
    /// A process serves until it exits, running a release that supports at most `level`.
    Serve { level: Level },
    /// An operator finishes the upgrade.
    FinishUpgrade,
    /// An operator creates the second hub.
    CreateHub,
    /// An operator deletes a hub.
    DeleteHub { hub: UnitId },
    /// A device connects with the key that its namesake has in another hub.
    AttachWithForeignKey { device: String, key_of: UnitId },
    /// A back end finds a device connected that connects to other hubs only.
    SeeForeignSession { device: String },
}

/// Whether a device may connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It may.
    Granted,
    /// It is registered and may not.
    Disabled,
    /// It is not registered.
    Deleted,
}

/// Where a back end keeps a value of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Register {
    /// In its twin's desired properties.
    Twin,
    /// In its registry entry.
    Identity,
}

/// The outcome of a call, as its client sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It was done.
    Done(Value),
    /// It was refused for good, and nothing has changed.
    Refused(ErrorCode),
    /// May have taken effect, or may still do so.
    Unknown,
}

/// The result of a successful call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// The call returns no value.
    Nothing,
    /// The session of an attach.
    Session(ConnectionEpoch),
    /// A register's value, and what its entity tag counts.
    Versioned { version: u64, value: Option<u64> },
    /// A device's answer to a method.
    Answer(u64),
    /// A message, or that there is none.
    Message(Option<u64>),
    /// Feedback about messages.
    Feedback(Vec<End>),
}

/// The final status of a message, and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    pub message: u64,
    pub status: FeedbackStatus,
    pub at: Timestamp,
}

// === impl Outcome ===

impl Outcome {
    /// The outcome that a result stands for.
    pub fn of<E: Into<Outcome>>(answer: Result<Value, E>) -> Outcome {
        answer.map_or_else(Into::into, Outcome::Done)
    }

    fn failed(code: ErrorCode, transient: bool) -> Outcome {
        if transient || code == ErrorCode::ServerError {
            Outcome::Unknown
        } else {
            Outcome::Refused(code)
        }
    }
}

impl From<HubError> for Outcome {
    fn from(error: HubError) -> Outcome {
        Outcome::failed(error.code(), error.is_transient())
    }
}

impl From<Refusal> for Outcome {
    fn from(refusal: Refusal) -> Outcome {
        Outcome::failed(refusal.code(), refusal.is_transient())
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Done(value) => write!(f, "{value}"),
            Outcome::Refused(code) => write!(f, "refused: {}", code.name()),
            Outcome::Unknown => f.write_str("unknown"),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nothing => f.write_str("done"),
            Value::Session(epoch) => write!(f, "epoch {epoch}"),
            Value::Versioned { version, value } => write!(f, "version {version}: {value:?}"),
            Value::Answer(answer) => write!(f, "answer {answer}"),
            Value::Message(None) => f.write_str("no message"),
            Value::Message(Some(message)) => write!(f, "message {message}"),
            Value::Feedback(ends) => {
                f.write_str("feedback")?;
                ends.iter().try_for_each(|end| {
                    let End {
                        message,
                        status,
                        at,
                    } = end;
                    write!(f, "; message {message}: {} at {at:?}", status.name())
                })
            }
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::Attach { device, expires_at } => {
                write!(f, "attach {device} until {}", expires_at.to_iso())
            }
            Call::Send {
                device,
                epoch,
                number,
            } => write!(f, "send {device} epoch {epoch} event {number}"),
            Call::Write {
                register,
                device,
                value,
                expected,
            } => write!(f, "write {register:?} {device} = {value} if {expected:?}"),
            Call::Read { register, device } => write!(f, "read {register:?} {device}"),
            Call::Admit { device, access } => write!(f, "admit {device}: {access:?}"),
            Call::Notice {
                device,
                epoch,
                version,
            } => write!(f, "notice {device} epoch {epoch} version {version}"),
            Call::Invoke { device, number } => write!(f, "invoke {device} {number}"),
            Call::Perform { device, number } => write!(f, "perform {device} {number}"),
            Call::Enqueue {
                device,
                message,
                expires_at,
            } => {
                write!(f, "enqueue {device} message {message}")?;
                expires_at.map_or(Ok(()), |at| write!(f, " until {}", at.to_iso()))
            }
            Call::ReceiveFeedback => f.write_str("receive feedback"),
            Call::CompleteFeedback { messages } => {
                write!(f, "complete what was told of {messages:?}")
            }
            Call::Receive { device } => write!(f, "receive {device}"),
            Call::Deliver {
                device,
                epoch,
                message,
            } => write!(f, "deliver {device} epoch {epoch} message {message}"),
            Call::Propose { partition, term } => {
                write!(f, "propose in partition {partition} of term {term}")
            }
            Call::Complete { device, message } => {
                write!(f, "complete {device} message {message}")
            }
            Call::Serve { level } => write!(f, "serve, up to level {level}"),
            Call::FinishUpgrade => f.write_str("finish the upgrade"),
            Call::CreateHub => f.write_str("create the second hub"),
            Call::DeleteHub { hub } => write!(f, "delete hub {hub}"),
            Call::AttachWithForeignKey { device, key_of } => {
                write!(f, "attach {device} with its key of hub {key_of}")
            }
            Call::SeeForeignSession { device } => write!(f, "see a session of {device}"),
        }
    }
}
