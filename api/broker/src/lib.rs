//! The broker for plain MQTT devices, which use their own topics. It is independent of packets and sockets.
//!
//! Each publish is stored as an event, and subscribers read the log. A *tail* is the task that follows one partition's
//! log, and a *feed* is one subscriber's message queue.
//!
//! ```text
//!  Connection::publish ─► Session::send ─► the publisher's partition
//!                                             │ one tail per partition, at each node with subscribers
//!  Connection::next ◄── feed ◄── trie ◄───────┘
//! ```
//!
//! | module | holds |
//! |---|---|
//! | `filter`, `template`, `trie` | topic filters, and their index |
//! | `profile` | profiles: parsing, rights, storage |
//! | `login` | a device's profile and passwords |
//! | `user_name` | user names that are not valid device ids |
//! | `grant` | when a device's rights last changed |
//! | `broker`, `hub` | the state of a node, and of one hub at that node |
//! | `connection` | one client: connect, publish, subscribe, deliver, children |
//! | `tail` | the readers of the log, and each subscriber's feed |
//! | `selection` | filters as lookups in the index of events |
//! | `retained` | the newest retained message of each topic |
//! | `kept`, `shared` | sessions that outlive their connection; shared subscriptions |
//! | `command` | commands in the cloud-to-device queue |
//! | `unread` | the events that retention must keep for sessions and shared subscriptions |
//! | `loss` | counts the messages that a session or shared subscription will never get |
//! | `sweep` | removes expired and superseded rows |

mod broker;
mod command;
mod connection;
mod entry;
mod filter;
mod grant;
mod hub;
mod kept;
mod login;
mod loss;
mod message;
mod metrics;
mod profile;
mod retained;
mod selection;
mod shared;
mod subscription;
mod sweep;
mod tail;
mod task;
mod template;
mod trie;
mod unread;
mod user_name;

pub use self::broker::Broker;
pub use self::command::{check_command, record_purge};
pub use self::connection::{AckKind, UnexpectedAck};
pub use self::connection::{
    Acknowledgement, ConnectRequest, Connection, Handshake, Outgoing, Receipt, Transport, Will,
};
pub use self::filter::{Filter, InvalidTopic, check_topic};
pub use self::kept::{SessionSummary, list_sessions};
pub use self::login::{LoginChange, change_login, hash_password, read_logins};
pub use self::metrics::describe;
pub use self::profile::is_reserved_topic;
pub use self::profile::{
    InvalidProfile, NamedProfile, Profile, Rights, delete_profile, get_profile, iter_profiles,
    put_profile,
};
pub use self::retained::{RetainedMessage, RetainedScan, delete_retained};
pub use self::subscription::{RetainHandling, SubscriptionOptions};
pub use self::unread::{find_unread, record_skipped_events};
pub use self::user_name::device_of_user;
pub use self::user_name::user_of_device;
