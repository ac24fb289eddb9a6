use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::*;

/// An in-memory log in which each item is its own timestamp.
#[derive(Debug, Clone, Default)]
struct Log {
    key: &'static str,
    times: Arc<Mutex<Vec<u64>>>,
    reads: Arc<AtomicUsize>,
    is_down: Arc<AtomicBool>,
    /// The duration of one search, which scans ten entries and finds no match. `None` if the log has no index.
    search_time: Option<Duration>,
}

impl Log {
    fn new(key: &'static str, times: impl IntoIterator<Item = u64>) -> Log {
        let log = Log {
            key,
            ..Log::default()
        };
        log.append(times);
        log
    }

    fn append(&self, times: impl IntoIterator<Item = u64>) {
        self.times.lock().extend(times);
    }

    fn end(&self) -> u64 {
        self.times.lock().len() as u64
    }
}

impl Source for Log {
    type Item = u64;

    fn key(&self) -> String {
        self.key.to_owned()
    }

    fn label(&self) -> String {
        format!("log {}", self.key)
    }

    fn search(&self, range: std::ops::Range<u64>, _: bool, _: usize) -> Option<Search<u64>> {
        let time = self.search_time?;
        Some(Box::pin(async move {
            tokio::time::sleep(time).await;
            Ok(Chunk {
                entries: Vec::new(),
                next: range.end - 10,
                end: range.end,
                missed: 0,
            })
        }))
    }

    async fn read(&self, from: u64, _: Duration) -> Result<Chunk<u64>, MonitorError> {
        if self.is_down.load(Ordering::Relaxed) {
            return Err(MonitorError::unavailable("down"));
        }
        let times = self.times.lock();
        let entries = (from..).zip(times.iter().skip(from as usize).take(CHUNK_ENTRIES));
        let entries = entries.map(|(position, &item)| {
            let time = Timestamp(item);
            Arc::new(Entry {
                position,
                time,
                bytes: 10,
                item,
            })
        });
        let entries: Vec<_> = entries.collect();
        self.reads
            .fetch_add(usize::from(!entries.is_empty()), Ordering::Relaxed);
        let next = from + entries.len() as u64;
        let end = times.len() as u64;
        Ok(Chunk {
            entries,
            next,
            end,
            missed: 0,
        })
    }
}

fn tails() -> Arc<Tails<Log>> {
    Arc::new(Tails::new(Handle::current()))
}

/// Opens a reader of the even items.
async fn reader(tails: &Arc<Tails<Log>>, logs: &[&Log], start: Start, rate: u32) -> Merge<Log> {
    let filter = Box::new(|entry: &Entry<u64>| entry.item.is_multiple_of(2));
    let mut merge = Merge::new(Arc::clone(tails), 1000, filter, NonZeroU32::new(rate));
    let source_starts = logs.iter().map(|&log| SourceStart {
        source: log.clone(),
        position: match &start {
            Start::Earliest => 0,
            Start::Cursor(cursor) => cursor.position(log.key).unwrap(),
            _ => log.end(),
        },
        floor: 0,
        end: Ok(log.end()),
    });
    merge.open(source_starts.collect(), &start).await;
    merge
}

/// Reads until the stream is idle for five seconds. Returns the items and the number skipped.
async fn drain(merge: &mut Merge<Log>) -> (Vec<u64>, u64) {
    let mut items = Vec::new();
    let mut skipped = 0;
    loop {
        let batch = merge.next(300, Duration::from_secs(5)).await;
        if batch.entries.is_empty() && batch.position.skipped == 0 {
            return (items, skipped);
        }
        items.extend(batch.entries.iter().map(|(entry, _)| entry.item));
        skipped += batch.position.skipped;
    }
}

fn even(range: std::ops::Range<u64>) -> Vec<u64> {
    range.step_by(2).collect()
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_ordered_by_time_and_resumes_after_any_entry() {
    let dense = Log::new("a", (0..9000).filter(|time| time % 7 != 0));
    let sparse = Log::new("b", (0..9000).filter(|time| time % 7 == 0));
    let tails = tails();
    let logs = [&dense, &sparse];
    let mut first = reader(&tails, &logs, Start::Earliest, 0).await;
    assert_eq!(drain(&mut first).await, (even(0..9000), 0));

    let mut second = reader(&tails, &logs, Start::Earliest, 0).await;
    let batch = second.next(100, Duration::ZERO).await;
    assert!(batch.position.more);
    let cursor = Start::Cursor(batch.entries[49].1.parse().unwrap());
    let mut third = reader(&tails, &logs, cursor, 0).await;
    assert_eq!(drain(&mut third).await, (even(100..9000), 0));
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_read_without_a_pause() {
    let (a, b) = (Log::new("a", even(0..20_000)), Log::new("b", 0..20_000));
    let mut merge = reader(&tails(), &[&a, &b], Start::Earliest, 0).await;
    let started = Instant::now();
    for _ in 0..50 {
        assert_eq!(merge.next(350, Duration::ZERO).await.entries.len(), 350);
    }
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_search_that_ends_early_counts_the_rest_as_skipped() {
    for (seconds, skipped) in [(0, 0), (3, 80), (60, 100)] {
        let mut log = Log::new("a", 0..100);
        log.search_time = Some(Duration::from_secs(seconds));
        let mut merge = reader(&tails(), &[&log], Start::Last(1), 0).await;
        assert_eq!(merge.take_position().skipped, skipped);
    }
}

#[tokio::test(start_paused = true)]
async fn live_readers_share_one_read() {
    let tails = tails();
    let log = Log::new("a", 0..10);
    let mut readers = Vec::new();
    for _ in 0..10 {
        readers.push(reader(&tails, &[&log], Start::Latest, 0).await);
    }
    log.append(10..50);
    for reader in &mut readers {
        assert_eq!(drain(reader).await, (even(10..50), 0));
    }
    assert_eq!(log.reads.load(Ordering::Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn only_a_rate_limited_reader_skips_entries_and_it_counts_them() {
    let tails = tails();
    let log = Log::new("a", []);
    let mut unlimited = reader(&tails, &[&log], Start::Latest, 0).await;
    let mut rate_limited = reader(&tails, &[&log], Start::Latest, 5).await;
    log.append(0..10_000);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(drain(&mut unlimited).await, (even(0..10_000), 0));
    // The tail has room for 100 entries. The 9,900 before them are skipped, as are 45 of the tail's 50 matches.
    assert_eq!(
        drain(&mut rate_limited).await,
        (even(9990..10_000), 9900 + 45)
    );
}

#[tokio::test(start_paused = true)]
async fn the_last_entries_are_the_newest_of_all_sources_whatever_the_rate() {
    let old = Log::new("a", 0..3000);
    let new = Log::new("b", 3000..3010);
    let mut merge = reader(&tails(), &[&new, &old], Start::Last(800), 1).await;
    assert_eq!(drain(&mut merge).await, (even(1410..3010), 0));
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_source_is_reported_blocks_no_other_and_is_read_later() {
    let up = Log::new("a", 10..14);
    let down = Log::new("b", 0..4);
    down.is_down.store(true, Ordering::Relaxed);
    let mut merge = reader(&tails(), &[&up, &down], Start::Earliest, 0).await;
    let batch = merge.next(10, Duration::ZERO).await;
    assert_eq!(batch.entries.len(), 2);
    assert_eq!(batch.position.unavailable, ["log b"]);
    down.is_down.store(false, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(drain(&mut merge).await, (even(0..4), 0));
    assert!(merge.take_position().unavailable.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_cursor_includes_the_start_time() {
    let mut merge = reader(&tails(), &[&Log::new("a", 0..10)], Start::Earliest, 0).await;
    merge.begin_after(Timestamp(5));
    assert_eq!(merge.take_position().cursor, "a:0,t:5");
    assert_eq!(drain(&mut merge).await, (vec![6, 8], 0));
}
