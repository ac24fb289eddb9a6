//! Real nodes that lose their majority or everything, and the commands that bring their hub back.

mod aged_backup;
mod backup;
mod files;
mod health;
mod hub;
mod one_hub;
mod ownership;
mod rescue;
mod rollback;
mod undo;
