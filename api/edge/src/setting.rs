//! Validation that the settings of all listeners share.

use thiserror::Error;

/// Nobody could be served with this setting at 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("setting `{0}` must be at least 1")]
pub struct ZeroSetting(&'static str);

/// Looks for the first that is zero among settings, each with its name and whether it is.
///
/// Errors: [`ZeroSetting`], which names it.
pub fn none_is_zero<const N: usize>(
    settings: [(&'static str, bool); N],
) -> Result<(), ZeroSetting> {
    match settings.into_iter().find(|(_, is_zero)| *is_zero) {
        Some((name, _)) => Err(ZeroSetting(name)),
        None => Ok(()),
    }
}
