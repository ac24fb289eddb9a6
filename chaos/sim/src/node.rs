//! One node of a simulated world: all of the hub's layers on a runtime of their own.
//!
//! A node that crashes loses its runtime, and with it every task at whatever point it was; its files are copied to a
//! new folder, minus the data that the crash loses, and the next process starts from that copy.

mod launch;

use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use roost_cluster::{PartitionHandle, Storage, StorageConfig, blocking};
use roost_engine::LogDrive;
use roost_model::{HubId, Level, NodeId};
use tokio::runtime::{Builder, Runtime};

pub(super) use self::launch::{NodePlan, Services};
use super::clock::NodeClock;
use super::disk::{Disk, Loss};
use super::history::{Call, History, Open, Outcome, Value};
use super::network::SimNetwork;
use super::random::Random;

/// The block cache size. Simulations store little data.
const CACHE_BYTES: usize = 4 << 20;
/// The folder of the disk image that a rollback restores.
const IMAGE: &str = "image";
/// The folder of uploaded files. A crash does not affect it.
const FILES: &str = "files";
const STEP: Duration = Duration::from_millis(1);

/// A node, running or not.
pub(super) struct SimNode {
    id: NodeId,
    folder: PathBuf,
    /// The number of the current data folder. Each crash or rollback moves the data to the next one.
    folder_number: u32,
    clock: NodeClock,
    network: SimNetwork,
    plan: NodePlan,
    disk: Disk,
    running: Option<RunningProcess>,
    pause: Option<PauseKind>,
    /// Milliseconds for which the process has been paused.
    paused_for: u64,
    /// Milliseconds by which the process's timers jump forward after a pause.
    timer_jump: u64,
}

/// The kind of a pause of the node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PauseKind {
    /// The process was stopped: its timers are due as soon as it resumes.
    Process,
    /// The machine is suspended: timers stop, but the uptime and the wall clock keep running.
    Machine,
    /// A virtual machine was paused: it resumes with its clocks behind.
    VirtualMachine,
}

/// The state of a node's process, from start to exit.
struct RunningProcess {
    // Dropped first, because its tasks hold references to the other fields.
    runtime: Runtime,
    services: Arc<OnceLock<Services>>,
    /// Why the start failed.
    start_error: Arc<OnceLock<String>>,
    drive: LogDrive,
    storage: Storage,
    /// Present once a graceful stop is requested, and set when it completes.
    ending: Option<Arc<OnceLock<()>>>,
    /// The open `Call::Serve` operation, once the node is ready.
    service: Option<Open>,
}

// === impl PauseKind ===

impl fmt::Display for PauseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PauseKind::Process => "its process is paused",
            PauseKind::Machine => "its machine sleeps",
            PauseKind::VirtualMachine => "its virtual machine is paused",
        })
    }
}

// === impl SimNode ===

impl SimNode {
    pub(super) fn new(
        plan: NodePlan,
        folder: PathBuf,
        clock: NodeClock,
        network: SimNetwork,
        random: Random,
    ) -> SimNode {
        SimNode {
            id: plan.config.me(),
            folder,
            folder_number: 0,
            clock,
            network,
            plan,
            disk: Disk::new(random),
            running: None,
            pause: None,
            paused_for: 0,
            timer_jump: 0,
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.id
    }

    /// Returns whether the node's process exists, even if it is paused.
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Returns the node's services, or `None` unless it is running and has finished starting.
    pub(super) fn services(&self) -> Option<&Services> {
        self.running.as_ref()?.services.get()
    }

    /// Returns whether the node is running and reports that it is ready.
    pub(super) fn is_ready(&self) -> bool {
        // Readiness reads the clock, which outside the node's runtime is the real one.
        let _entered = self.running.as_ref().map(|running| running.runtime.enter());
        self.services()
            .is_some_and(|services| services.system.cluster().readiness().is_ready())
    }

    /// Returns the services of one hub, or `None` if the node is not running that hub.
    pub(super) fn services_of(&self, hub: HubId) -> Option<Services> {
        let services = self.services()?;
        Some(Services {
            system: services.hubs.get(hub)?,
            ..services.clone()
        })
    }

    /// Returns the node's replicas of a hub's partitions.
    pub(super) fn replicas(&self, hub: HubId) -> Vec<PartitionHandle> {
        let hub = self
            .services()
            .and_then(|services| services.hubs.cluster().hub(hub));
        hub.map(|hub| hub.partitions()).unwrap_or_default()
    }

    /// Returns the node's databases, or `None` if it is not running.
    pub(super) fn storage(&self) -> Option<&Storage> {
        Some(&self.running.as_ref()?.storage)
    }

    pub(super) fn clock(&self) -> &NodeClock {
        &self.clock
    }

    /// Returns the highest level (format version) that the node's release supports.
    pub(super) fn level(&self) -> Level {
        self.plan.config.newest_level
    }

    /// Makes the next process run the release that supports at most `level`.
    pub(super) fn install(&mut self, level: Level) {
        self.plan.config.newest_level = level;
    }

    /// Replaces the Raft timings of the next process.
    #[cfg(test)]
    pub(super) fn set_raft_timings(&mut self, timings: roost_cluster::RaftTimings) {
        self.plan.config.raft = timings;
    }

    pub(super) fn disk(&mut self) -> &mut Disk {
        &mut self.disk
    }

    pub(super) fn peak_queued_bytes(&self) -> u64 {
        self.disk.peak_queued_bytes
    }

    /// Returns whether synced data has been lost.
    pub(super) fn is_damaged(&self) -> bool {
        self.disk.is_damaged()
    }

    /// Starts the process with the data that is on disk.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        let config = StorageConfig {
            dir: self.current_folder(),
            cache_bytes: CACHE_BYTES,
        };
        let (storage, drive) = Storage::open_driven(&config, self.id)
            .with_context(|| format!("node {} cannot open its databases", self.id))?;
        self.disk.mount(&drive, &config.dir.join("log"))?;
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let services = Arc::new(OnceLock::new());
        let start_error = Arc::new(OnceLock::new());
        let starting = launch::start(
            self.plan.clone(),
            (storage.clone(), self.folder.join(FILES)),
            self.network.clone(),
            self.clock.clone(),
            Arc::clone(&services),
        );
        let failed = Arc::clone(&start_error);
        runtime.spawn(async move {
            if let Err(error) = starting.await {
                // This is the only writer, so `set` cannot fail.
                let _ = failed.set(format!("{error:#}"));
            }
        });
        self.pause = None;
        self.timer_jump = 0;
        self.running = Some(RunningProcess {
            runtime,
            services,
            start_error,
            drive,
            storage,
            ending: None,
            service: None,
        });
        Ok(())
    }

    /// Asks the process to end gracefully, as a service manager does.
    pub(super) fn stop(&mut self) {
        let Some(running) = &mut self.running else {
            return;
        };
        let (None, Some(services)) = (&running.ending, running.services.get()) else {
            return;
        };
        let ended = Arc::new(OnceLock::new());
        running.ending = Some(Arc::clone(&ended));
        let hubs = services.hubs.clone();
        running.runtime.spawn(async move {
            hubs.close_sessions();
            hubs.cluster().shutdown().await;
            // This is the only writer, so `set` cannot fail.
            let _ = ended.set(());
        });
    }

    /// Runs the process, if any, for one millisecond.
    pub(super) fn step(&mut self, now: u64) -> anyhow::Result<()> {
        let Some(running) = &mut self.running else {
            return Ok(());
        };
        if self.pause.is_some() {
            self.paused_for += 1;
            return Ok(());
        }
        {
            let _entered = running.runtime.enter();
            self.disk.step(now, &running.drive, &running.storage);
            self.disk.record_syncs(&running.drive)?;
        }
        blocking::set_pace(self.disk.random_latency());
        let timer_jump = Duration::from_millis(std::mem::take(&mut self.timer_jump));
        running.runtime.block_on(async {
            if !timer_jump.is_zero() {
                tokio::time::advance(timer_jump).await;
            }
            tokio::time::sleep(STEP).await;
        });
        self.disk.record_syncs(&running.drive)?;
        Ok(())
    }

    /// Pauses or resumes the process.
    pub(super) fn set_pause(&mut self, pause: Option<PauseKind>) {
        let pause = pause.filter(|_| self.is_running());
        let before = std::mem::replace(&mut self.pause, pause);
        if before == pause {
            return;
        }
        let paused_for = std::mem::take(&mut self.paused_for);
        match before {
            None | Some(PauseKind::Machine) => {}
            Some(PauseKind::Process) => self.timer_jump += paused_for,
            Some(PauseKind::VirtualMachine) => self.clock.record_pause(paused_for),
        }
    }

    /// Returns a number that distinguishes the current process from earlier ones.
    pub(super) fn process_number(&self) -> u32 {
        self.folder_number
    }

    /// Returns whether the entire machine is paused, not just the process.
    pub(super) fn is_machine_paused(&self) -> bool {
        matches!(
            self.pause,
            Some(PauseKind::Machine | PauseKind::VirtualMachine)
        )
    }

    /// Returns whether the process is running and not paused.
    pub(super) fn is_awake(&self) -> bool {
        self.is_running() && self.pause.is_none()
    }

    /// Records when the process starts serving, and its release. The record ends when the process exits.
    pub(super) fn record_serving(&mut self, history: &History) {
        let call = Call::Serve {
            level: self.level(),
        };
        let is_recorded = self.running.as_ref().is_some_and(|it| it.service.is_some());
        if !is_recorded
            && self.is_ready()
            && let Some(running) = &mut self.running
        {
            running.service = Some(history.begin(self.id, call));
        }
    }

    /// Ends the node's `Call::Serve` operation, so that the `upgrade` invariant no longer counts it as running.
    pub(super) fn end_service(&mut self) {
        let service = self
            .running
            .as_mut()
            .and_then(|running| running.service.take());
        if let Some(service) = service {
            service.end(Outcome::Done(Value::Nothing));
        }
    }

    /// Returns whether a graceful stop is in progress.
    pub(super) fn is_stopping(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|running| running.ending.is_some())
    }

    /// Returns why the process should now exit, or `None` if it keeps running.
    pub(super) fn exit_reason(&self) -> Option<String> {
        let running = self.running.as_ref()?;
        if let Some(error) = running.start_error.get() {
            return Some(error.clone());
        }
        if let Some(ended) = &running.ending {
            return ended.get().map(|()| "graceful stop".to_owned());
        }
        let failed = running.services.get()?.system.cluster().failed();
        failed.borrow().clone()
    }

    /// Ends the process at once. Its connections are reset unless the power was cut.
    pub(super) fn crash(&mut self, loss: Loss) -> anyhow::Result<()> {
        self.set_pause(None);
        self.end_service();
        let Some(running) = self.running.take() else {
            return Ok(());
        };
        let RunningProcess {
            runtime,
            services,
            start_error: _,
            drive,
            storage,
            ending: _,
            service: _,
        } = running;
        self.network.leave(self.id, loss == Loss::Nothing);
        if loss.interrupts_write() {
            let _entered = runtime.enter();
            drive.step();
        }
        if loss != Loss::Nothing {
            self.clock.restart();
        }
        let before = self.current_folder();
        self.folder_number += 1;
        let after = self.current_folder();
        storage.copy_files(&after)?;
        self.disk.crash(&after.join("log"), loss)?;
        drive.abandon();
        drop(runtime);
        drop((services, drive, storage));
        // The database's own threads may still be using the old folder, so ignore errors; the parent folder is removed
        // at the end.
        let _ = fs::remove_dir_all(&before);
        Ok(())
    }

    /// Takes an image of the running node's disk.
    pub(super) fn take_image(&self) -> anyhow::Result<()> {
        let storage = self
            .storage()
            .context("cannot image the disk of a stopped node")?;
        Ok(storage.copy_files(&self.folder.join(IMAGE))?)
    }

    /// Cuts the power, and replaces the disk's contents with the image.
    pub(super) fn roll_back(&mut self) -> anyhow::Result<()> {
        self.crash(Loss::Unsynced)?;
        self.folder_number += 1;
        Ok(fs::rename(self.folder.join(IMAGE), self.current_folder())?)
    }

    /// Runs a task on the node's runtime; it ends with the process.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &self.running {
            running.runtime.spawn(task);
        }
    }

    /// Returns the current folder of the node's databases.
    pub(super) fn current_folder(&self) -> PathBuf {
        self.folder.join(self.folder_number.to_string())
    }
}

impl fmt::Debug for SimNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimNode")
            .field("id", &self.id)
            .field("running", &self.is_running())
            .field("still", &self.pause)
            .finish_non_exhaustive()
    }
}
