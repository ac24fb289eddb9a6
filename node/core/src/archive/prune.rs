//! Deletes the objects that are no longer needed to restore any time within the retention period.

use std::io;

use anyhow::Context;
use roost_model::Timestamp;

use super::object::{BASE, LOG, key};
use super::writer::TimelineWriter;

impl TimelineWriter {
    /// Deletes everything before the newest restorable base that ended by `cutoff`. Returns the number of deleted
    /// objects.
    ///
    /// # Errors
    /// The store fails, or that base is damaged.
    pub async fn prune(&self, cutoff: Timestamp) -> anyhow::Result<u64> {
        let timeline = self.scan().await?;
        self.archive
            .run(move |archive| {
                let Some((kept, base)) = timeline
                    .chains
                    .iter()
                    .rev()
                    .find_map(|chain| chain.base_before(cutoff))
                else {
                    return Ok(0);
                };
                if timeline.bases.range(..kept).next().is_some() {
                    io::copy(&mut base.body(), &mut io::sink())
                        .with_context(|| format!("cannot use {}", base.footer.key))?;
                }
                let mut deleted = 0;
                // Delete in this order, so that an interruption leaves neither a base without its log nor a gap in the
                // log.
                for (kind, sizes) in [(BASE, &timeline.bases), (LOG, &timeline.segments)] {
                    for (&number, _) in sizes.range(..kept) {
                        let name = key(&timeline.id, kind, number);
                        archive
                            .delete(&name)
                            .with_context(|| format!("cannot delete {name}"))?;
                        deleted += 1;
                    }
                }
                Ok(deleted)
            })
            .await
    }
}
