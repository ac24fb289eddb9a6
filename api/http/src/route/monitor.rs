//! The routes of monitoring: the feed of operations, the audit log and connection history.

use super::row::routes;

routes! {}
