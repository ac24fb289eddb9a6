//! The Device Provisioning Service.
