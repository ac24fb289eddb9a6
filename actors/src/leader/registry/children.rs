//! The devices below an Edge device.

use roost_model::kv::Key;
use roost_partition::operation::IndexChildren;

use super::identity_view;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::{Refused, storage_error};
use crate::wire::gateway::{CountChildren, ListChildren};
use crate::wire::request::Answer;

/// Builds the child index on first use, then confirms that this node still leads.
async fn await_child_index(leadership: &Leadership) -> Result<(), Refused> {
    while !leadership
        .reader()
        .has_child_index()
        .map_err(storage_error)?
    {
        leadership.propose(IndexChildren).await?;
    }
    leadership.barrier().await
}

impl ServeAtLeader for ListChildren {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        await_child_index(leadership).await?;
        let views = leadership.read(move |reader| {
            let prefix = Key::of_child(&self.scope, None);
            let mut views = Vec::new();
            let after = self
                .after
                .map(|child| Key::of_child(&self.scope, Some(&child)).bytes);
            for entry in reader.entries(&prefix, after.as_deref(), self.limit as usize)? {
                if let Ok(child) =
                    String::from_utf8_lossy(&entry.key.bytes[prefix.bytes.len()..]).parse()
                {
                    views.extend(
                        reader
                            .identity(&child)?
                            .map(|record| identity_view(reader, record)),
                    );
                }
            }
            Ok(views)
        });
        views.await?.into_iter().collect()
    }
}

impl ServeAtLeader for CountChildren {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        await_child_index(leadership).await?;
        leadership
            .read(move |reader| reader.count_entries(&Key::of_child(&self.0, None)))
            .await
    }
}
