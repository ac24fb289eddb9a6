//! The device actor: orders the requests for one device or module while it is active.
//!
//! Its early checks only give the caller a quick answer; `apply` checks again and is the authority.
//! The actor never waits for consensus: such work runs in a task that carries the reply port.

use std::sync::Arc;

use futures::FutureExt as _;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use roost_model::{Gcra, Identity, PartitionId};
use tokio::sync::Notify;
use tokio::sync::mpsc::error::TrySendError;

use super::Leadership;
use super::activity::{Activity, ActivityGuard};
use super::pump::PumpHandle;
use super::pump::protocol::PumpCommand;
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::request::{AtDeviceActor, Request};

/// Serves a request through the device's actor.
pub(crate) trait ServeAtDevice:
    Request<Server = AtDeviceActor, Address = PartitionId>
{
    fn identity(&self) -> &Identity;

    /// Runs inside the actor, and must not block.
    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>);
}

/// A step that runs inside a device's actor.
pub(crate) type DeviceJob = Box<dyn FnOnce(&mut Device) + Send>;

/// The actor; its state is [`Device`].
#[derive(Debug)]
pub(super) struct DeviceActor;

/// The address of a device's actor.
#[derive(Debug, Clone)]
pub(super) struct DeviceRef {
    pub(super) actor: ActorRef<(DeviceJob, ActivityGuard)>,
    pub(super) activity: Arc<Activity>,
}

/// An active device's state in memory. Everything else is in the partition's tables.
#[derive(Debug)]
pub(crate) struct Device {
    pub(super) leadership: Leadership,
    identity: Identity,
    pub(super) myself: DeviceRef,
    /// Notified when the device may have a new subscription.
    pub(super) subscribed: Arc<Notify>,
    pub(super) pump: Option<PumpHandle>,
    /// The rate limiter for the device's sessionless telemetry, across all nodes.
    pub(super) telemetry_rate: Arc<Gcra>,
}

impl Actor for DeviceActor {
    type Msg = (DeviceJob, ActivityGuard);
    type State = Device;
    type Arguments = (Leadership, Identity, Arc<Activity>);

    async fn pre_start(
        &self,
        actor: ActorRef<Self::Msg>,
        (leadership, identity, activity): Self::Arguments,
    ) -> Result<Device, ActorProcessingErr> {
        Ok(Device {
            leadership,
            identity,
            myself: DeviceRef { actor, activity },
            subscribed: Arc::default(),
            pump: None,
            telemetry_rate: Arc::default(),
        })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Self::Msg>,
        (job, _guard): Self::Msg,
        device: &mut Device,
    ) -> Result<(), ActorProcessingErr> {
        job(device);
        Ok(())
    }
}

impl DeviceRef {
    /// Queues a job, which keeps the actor active until it has run.
    pub(super) fn send_job(&self, job: DeviceJob) {
        // A failed actor drops the job, and with it the reply port, which responds with an error on drop.
        let _ = self.actor.cast((job, ActivityGuard::begin(&self.activity)));
    }

    /// Makes the actor check whether it has messages to deliver.
    pub(super) fn wake(&self) {
        self.send_job(Box::new(Device::wake_pump));
    }
}

impl Device {
    /// Spawns a task and keeps the actor active until it ends.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let guard = ActivityGuard::begin(&self.myself.activity);
        tokio::spawn(task.map(|()| drop(guard)));
    }

    /// Like [`Device::spawn`], and responds with the task's result.
    pub(super) fn respond_with<A: 'static>(
        &self,
        reply: ReplyPort<A>,
        task: impl Future<Output = Result<A, Refused>> + Send + 'static,
    ) {
        self.spawn(task.map(|result| reply.send_result(result)));
    }

    /// Wakes everything that waits for the device to subscribe.
    pub(super) fn notify_subscribed(&mut self) {
        self.subscribed.notify_waiters();
        self.wake_pump();
    }

    /// Wakes the pump (the task that delivers cloud-to-device messages), or starts one if the device is subscribed and
    /// has queued messages.
    pub(crate) fn wake_pump(&mut self) {
        if let Some(pump) = &self.pump
            && !matches!(
                pump.0.try_send(PumpCommand::Wake),
                Err(TrySendError::Closed(_))
            )
        {
            return;
        }
        let reader = self.leadership.reader();
        let is_subscribed = reader
            .session(&self.identity)
            .is_some_and(|session| session.channels.wants_messages());
        let has_messages = is_subscribed
            && reader
                .queue_depth(&self.identity)
                .is_ok_and(|depth| depth > 0);
        if has_messages {
            self.start_pump();
        }
    }

    pub(super) fn start_pump(&mut self) -> &PumpHandle {
        self.pump.insert(PumpHandle::start(
            self.leadership.clone(),
            self.identity.clone(),
            Arc::clone(&self.myself.activity),
        ))
    }
}
