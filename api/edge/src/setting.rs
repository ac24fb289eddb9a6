//! Validation that the settings of all listeners share.

use thiserror::Error;

/// The error for a setting that must not be zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("setting `{0}` must be at least 1")]
pub struct ZeroSetting(&'static str);

/// Checks that no setting is zero. Each pair holds a setting's name and whether it is zero.
///
/// Returns [`ZeroSetting`] for the first setting that is zero.
pub fn none_is_zero<const N: usize>(
    settings: [(&'static str, bool); N],
) -> Result<(), ZeroSetting> {
    match settings.into_iter().find(|(_, is_zero)| *is_zero) {
        Some((name, _)) => Err(ZeroSetting(name)),
        None => Ok(()),
    }
}
