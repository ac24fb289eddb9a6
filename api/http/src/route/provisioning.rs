//! The routes of device provisioning.

use super::row::routes;

routes! {}
