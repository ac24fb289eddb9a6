use std::fmt::Write;

use super::Report;
use crate::load::Stalls;
use crate::nemesis::hit::Effect;

/// Renders the report as Markdown.
pub(super) fn render(report: &Report) -> String {
    let mut page = String::from("# Fault injection report\n\n");
    page.push_str("![timeline](timeline.svg)\n\n");
    for limit in &report.limits {
        let _ = writeln!(page, "- {limit}");
    }
    page.push_str("\n## Broken promises\n\n");
    let broken = report.broken_promises();
    if broken.is_empty() {
        page.push_str("None.\n");
    }
    for promise in &broken {
        let _ = writeln!(page, "- {promise}");
    }
    let _ = write!(
        page,
        "\n## Availability\n\n```text\n{}\n```\n",
        report.availability
    );
    page.push_str("\n| fault | longest (median) pause at other nodes | at nodes that were hit | longest time without writes of a partition | broken connections at other nodes |\n|---|---|---|---|---|\n");
    for one in &report.availability.glimpses {
        let others = pauses(&one.others);
        let hit = pauses(&one.hit);
        let dropped = one.dropped.len();
        let fault = one.fault;
        let gap = one.gap.as_millis();
        let _ = writeln!(
            page,
            "| {fault} | {others} | {hit} | {gap} ms | {dropped} |"
        );
    }
    faults(report, &mut page);
    if let Some(work) = &report.work {
        let _ = write!(page, "\n## Work\n\n```text\n{work}\n```\n");
    }
    page
}

fn faults(report: &Report, page: &mut String) {
    page.push_str(
        "\n## Faults\n\n| fault | at | outcome | lasted | recovery time | observations |\n",
    );
    page.push_str("|---|---|---|---|---|---|\n");
    for strike in &report.strikes {
        let lasted = (strike.ended - strike.started_at).as_secs_f64();
        let recovery = strike.recovery().as_secs_f64();
        let times = match strike.effect {
            Effect::Skipped(_) => " | ".to_owned(),
            _ => format!("{lasted:.1} s | {recovery:.1} s"),
        };
        let machines: Vec<String> = strike.places.iter().map(u64::to_string).collect();
        let _ = writeln!(
            page,
            "| {} | {} | {} | {times} | {} |",
            strike.fault,
            machines.join(", "),
            cell(&strike.effect.to_string()),
            cell(&strike.note)
        );
    }
}

fn pauses(stalls: &Stalls) -> String {
    let longest = stalls.longest.as_millis();
    let median = stalls.median.as_millis();
    format!("{longest} ({median}) ms")
}

/// Escapes text for a table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ")
}
