//! The parameters of an import request.

use crate::call::Caller;
use crate::login_guard::LoginGuard;

/// The options of an import request.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) first_line: u64,
    /// Whether lines that were already received are dropped when the client disconnects.
    pub(crate) stop_on_disconnect: bool,
    /// Whether new identities get the generations that their lines name.
    pub(crate) keep_generations: bool,
    pub(crate) is_dry_run: bool,
    /// Whether the whole body is read before its first line is imported.
    pub(crate) is_buffered: bool,
    /// Whether lines may enable existing devices, and replace the credentials of existing identities.
    pub(crate) is_forced: bool,
    /// Whether the tags of a line are merged into the stored ones. If `None`, only those of a table's rows are.
    pub(crate) merges_tags: Option<bool>,
    pub(crate) reports_removed_tags: bool,
    /// The column of a table that holds the device ids.
    pub(crate) id_column: Option<String>,
}

/// The caller and the options of an import.
pub(super) struct ImportParams {
    pub(super) caller: Caller,
    pub(super) guard: LoginGuard,
    pub(super) options: Options,
}
