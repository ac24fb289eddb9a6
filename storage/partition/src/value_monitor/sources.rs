//! Keeps one topic, module or component from ending the alarm that another has raised.

use roost_model::alarm::{AlarmSources, Verdict};

/// Further sources of one alarm are not recorded, and so do not keep it open.
const MAX_SOURCES: usize = 64;

/// Records a verdict in an alarm's sources, and removes from it what the other sources contradict. If `needs_clear` is
/// set, a source stays until `clearWhen` is true for it.
pub(super) fn record_source(
    AlarmSources(sources): &mut AlarmSources,
    verdict: &mut Verdict,
    needs_clear: bool,
) {
    let Some(source) = verdict.source else {
        return sources.clear();
    };
    let own = sources.remove(&source);
    let branches = (own.unwrap_or(0) & !verdict.false_branches) | verdict.true_branches;
    let stays = branches != 0 || own.is_some() && needs_clear && !verdict.clears;
    for others in sources.values() {
        verdict.false_branches &= !others;
        verdict.clears = false;
    }
    if stays && sources.len() < MAX_SOURCES {
        sources.insert(source, branches);
    }
}
