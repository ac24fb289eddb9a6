//! Admission, throttling and quotas.
