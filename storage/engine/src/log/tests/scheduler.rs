//! Batching of appends through a scheduler.

use super::*;

/// Hands all jobs to the test.
struct Manual(SyncSender<LogJob>);

impl LogScheduler for Manual {
    fn defer(&self, job: LogJob) {
        drop(self.0.send(job));
    }

    fn spawn(&self, job: LogJob) {
        drop(self.0.send(job));
    }
}

fn open_scheduled(dir: &Path) -> (LogStore, Receiver<LogJob>) {
    let options = LogOptions {
        queue_bytes: 1000,
        ..LogOptions::default()
    };
    let store = LogStore::open(dir, options).unwrap();
    let (send, jobs) = sync_channel(8);
    store.set_scheduler(Manual(send));
    (store, jobs)
}

fn start_append(store: &LogStore, group: u32, text: &str) -> Receiver<Result<(), EngineError>> {
    let (done, result) = sync_channel(1);
    let log = store.group(GroupId(group)).unwrap();
    log.append(
        1,
        entries(&[text]),
        Box::new(move |outcome| drop(done.send(outcome))),
    );
    result
}

#[test]
fn deferred_appends_are_written_and_completed_together() {
    let dir = TempDir::new().unwrap();
    let (store, jobs) = open_scheduled(dir.path());
    let results = [1, 2, 3].map(|group| start_append(&store, group, "entry"));
    assert_eq!(store.inner.db.latest_sequence_number(), 0);
    drop(jobs.try_recv().unwrap());
    let completions = jobs.recv_timeout(TEST_TIMEOUT).unwrap();
    assert!(results.iter().all(|result| result.try_recv().is_err()));
    drop(completions);
    for result in results {
        result.try_recv().unwrap().unwrap();
    }
}

#[test]
fn a_stalled_runtime_does_not_block_a_vote_probe_full_queue_or_close() {
    let causes: [fn(&LogStore, &GroupLog); 4] = [
        |_, log| wait(|done| log.save_vote(Bytes::new(), done)),
        |_, log| wait(|done| log.after_next_write(done)),
        |store, _| drop(start_append(store, 2, &"x".repeat(1000))),
        |store, _| store.close(),
    ];
    for cause in causes {
        let dir = TempDir::new().unwrap();
        let (store, _jobs) = open_scheduled(dir.path());
        let result = start_append(&store, 1, "entry");
        cause(&store, &store.group(GroupId(2)).unwrap());
        result.recv_timeout(TEST_TIMEOUT).unwrap().unwrap();
    }
}
