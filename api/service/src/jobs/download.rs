//! Limits the concurrency and bandwidth of downloads through job links on one node.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use roost_actors::node::Context;
use roost_actors::{HubClient, HubError};
use roost_model::ErrorCode;
use roost_model::document::JobSettings;
use roost_model::file::StoredFile;
use tokio::time::Instant;

use crate::files::{FileError, FilesExt as _};

/// A permit for one download, released on drop.
struct DownloadPermit(Arc<Context>);

/// Downloads through the links of jobs.
#[ext(JobDownloadsExt)]
pub impl HubClient {
    /// As [`read_file`](crate::prelude::FilesExt::read_file), within `jobs.max_downloads` and
    /// `jobs.max_download_bytes_per_second`.
    ///
    /// # Errors
    /// 503001 if this node has reached `jobs.max_downloads`.
    async fn download(
        &self,
        file: &StoredFile,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, FileError> {
        let settings = self.context.stored::<JobSettings>();
        let permit = Arc::new(DownloadPermit::acquire(
            &self.context,
            settings.max_downloads,
        )?);
        let rate = settings.max_download_bytes_per_second;
        let paced = self.read_file(file, range).await?.then(move |chunk| {
            let send_at = permit.reserve(chunk.as_ref().map_or(0, Bytes::len), rate);
            async move {
                if let Some(send_at) = send_at {
                    tokio::time::sleep_until(send_at).await;
                }
                chunk
            }
        });
        Ok(self.context.cluster.budget().pace(paced).boxed())
    }
}

impl DownloadPermit {
    fn acquire(context: &Arc<Context>, limit: u32) -> Result<Self, HubError> {
        let mut downloads = context.downloads.lock();
        if downloads.open >= limit {
            let reason = format!(
                "this node has reached its limit of {limit} downloads (jobs.max_downloads): try again later"
            );
            return Err(HubError::new(ErrorCode::ServiceUnavailable, reason));
        }
        downloads.open += 1;
        Ok(Self(Arc::clone(context)))
    }

    /// Reserves bandwidth for `bytes` and returns when they may be sent, or `None` if the rate is unlimited.
    fn reserve(&self, bytes: usize, rate: u64) -> Option<Instant> {
        let time = Duration::from_micros((bytes as u64 * 1_000_000).checked_div(rate)?);
        let mut downloads = self.0.downloads.lock();
        let now = Instant::now();
        let send_at = downloads.paced_until.unwrap_or(now).max(now);
        downloads.paced_until = Some(send_at + time);
        Some(send_at)
    }
}

impl Drop for DownloadPermit {
    fn drop(&mut self) {
        self.0.downloads.lock().open -= 1;
    }
}
