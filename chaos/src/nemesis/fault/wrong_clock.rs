//! Checks that a wrong clock touches neither stored events, nor waiting messages, nor the dates of new events.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};

use crate::harness::{Patience, now, until};
use crate::nemesis::scene::Scene;

/// Tolerance for clock offsets in seconds; nodes report whole seconds.
const CLOSE: i32 = 3;
/// For the new time to be seen in a node's answers, and by the other nodes.
const SEEN: Patience = Patience::seconds(90);
/// Maximum difference between event timestamps and the host's clock.
const DATED_WITHIN: Duration = Duration::from_secs(2);
/// The metric that counts dead-lettered messages.
const DEAD_LETTERS: &str = "roost_partition_messages_dead_lettered_total";

/// The hub's contents before a clock went wrong, as the other nodes tell them.
#[derive(Debug)]
pub(super) struct Stored {
    /// The place of the node with that clock.
    place: u64,
    /// Where each partition ended that held anything.
    ends: BTreeMap<u16, u64>,
    /// Messages that each other node has dead-lettered since it started.
    dead_letters: BTreeMap<u64, f64>,
}

impl Stored {
    pub(super) async fn before(scene: &Scene, place: u64) -> anyhow::Result<Self> {
        let witness = scene.witness(&[place])?;
        let mut ends = BTreeMap::new();
        for partition in 0..witness.partition_count().await? {
            if witness
                .first_event(partition, "from=earliest")
                .await?
                .is_some()
            {
                ends.insert(partition, witness.end_of(partition).await?);
            }
        }
        Ok(Self {
            place,
            ends,
            dead_letters: dead_letters(scene, place).await?,
        })
    }

    /// Checks that the recorded data is still stored, and that new events carry the host's time.
    ///
    /// # Errors
    /// Lists the data that is gone, or dated wrongly.
    pub(super) async fn is_untouched(&self, scene: &Scene) -> anyhow::Result<()> {
        let witness = scene.witness(&[self.place])?;
        for (partition, end) in &self.ends {
            // Old events go when there are too many bytes of them, which leaves the newest ones. A clock that is days
            // ahead makes all of them too old.
            let first = witness.first_event(*partition, "from=earliest").await?;
            let first = first.map(|event| event.sequence_number);
            ensure!(
                first.is_some_and(|first| first < *end),
                "a wrong clock cost events: partition {partition} ended with {end} before, and begins with {first:?}"
            );
        }
        let dead_letters = dead_letters(scene, self.place).await?;
        ensure!(
            dead_letters == self.dead_letters,
            "a wrong clock cost messages: dead letters by node {:?}, then {dead_letters:?}",
            self.dead_letters
        );
        self.dates_are_right(scene).await
    }

    async fn dates_are_right(&self, scene: &Scene) -> anyhow::Result<()> {
        let witness = scene.witness(&[self.place])?;
        // Read the time before the first query, since events arrive while the others run.
        let begin = now();
        let mut ends = BTreeMap::new();
        for partition in self.ends.keys() {
            ends.insert(*partition, witness.end_of(*partition).await?);
        }
        scene.gets_on(&[]).await?;
        let mut seen = 0;
        for (partition, end) in ends {
            let from = format!("from=sequence&value={end}");
            // Nobody has to write to every partition in so short a time.
            let Some(event) = witness.first_event(partition, &from).await? else {
                continue;
            };
            let dated = event.enqueued_at()?;
            let end = now();
            let allowed = begin.saturating_sub(DATED_WITHIN)..=end.saturating_add(DATED_WITHIN);
            ensure!(
                allowed.contains(&dated),
                "partition {partition} dates an event {}, and stored it between {begin:?} and {end:?}",
                event.enqueued_time_utc
            );
            seen += 1;
        }
        ensure!(
            seen > 0,
            "no event was stored whose date could be looked at"
        );
        Ok(())
    }
}

/// Waits until the answers of the node in a place say that its clock is off by this many seconds.
pub(super) async fn is_off_by(scene: &Scene, place: u64, ahead: i32) -> anyhow::Result<()> {
    let probes = scene.fleet.probes(scene.id(place)?)?;
    until("a node's clock", SEEN, async || {
        let told = probes.clock_ahead().await;
        let told = told.map_err(|error| format!("{error:#}"))?;
        if (told - i64::from(ahead)).abs() <= CLOSE.into() {
            Ok(())
        } else {
            Err(format!("it is {told} s off"))
        }
    })
    .await
}

/// Waits until all other nodes tell operators that the clock of the node in a place is off by this many seconds.
pub(super) async fn others_tell(scene: &Scene, place: u64, ahead: i32) -> anyhow::Result<()> {
    let metric = format!(
        "roost_clock_offset_seconds{{peer=\"{}\"}}",
        scene.id(place)?
    );
    for id in scene.others(place) {
        let probes = scene.fleet.probes(id)?;
        until(
            "a node that tells of another one's clock",
            SEEN,
            async || {
                let told = probes.metric(&metric).await;
                let told = told.map_err(|error| format!("{error:#}"))?;
                if (told - f64::from(ahead)).abs() <= CLOSE.into() {
                    Ok(())
                } else {
                    Err(format!("{metric} is {told}"))
                }
            },
        )
        .await
        .with_context(|| format!("node {id}"))?;
    }
    Ok(())
}

async fn dead_letters(scene: &Scene, place: u64) -> anyhow::Result<BTreeMap<u64, f64>> {
    let mut counts = BTreeMap::new();
    for id in scene.others(place) {
        counts.insert(id, scene.fleet.probes(id)?.metric(DEAD_LETTERS).await?);
    }
    Ok(counts)
}
