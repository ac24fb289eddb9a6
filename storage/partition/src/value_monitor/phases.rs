//! Which alarms on values are pending or raised. A device without any takes no memory.

use std::collections::{BTreeSet, HashMap};

use roost_model::alarm::AlarmPhase;
use roost_model::{DeviceId, Timestamp};

use crate::table::identity::device_key;

/// The phase of each device's alarms, and the timers of the pending ones. A rule is named by its index.
#[derive(Debug, Default)]
pub(super) struct Phases {
    devices: HashMap<Box<[u8]>, Device>,
    timers: BTreeSet<(Timestamp, DeviceId, usize)>,
}

#[derive(Debug, Default)]
struct Device {
    phases: DevicePhases,
    /// The rule and the deadline of each pending alarm.
    deadlines: Vec<(usize, Timestamp)>,
}

/// The phases of one device's alarms, as bit sets of rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct DevicePhases {
    pending: u128,
    raised: u128,
}

impl DevicePhases {
    pub(super) fn of(self, rule: usize) -> AlarmPhase {
        if self.raised & (1 << rule) != 0 {
            AlarmPhase::Raised
        } else if self.pending & (1 << rule) != 0 {
            AlarmPhase::Pending
        } else {
            AlarmPhase::Normal
        }
    }
}

impl Phases {
    pub(super) fn get(&self, key: &[u8]) -> DevicePhases {
        let device = self.devices.get(key);
        device.map(|device| device.phases).unwrap_or_default()
    }

    pub(super) fn contains(&self, id: &DeviceId) -> bool {
        self.devices.contains_key(device_key(id))
    }

    pub(super) fn set_pending(&mut self, id: &DeviceId, rule: usize, due: Timestamp) {
        self.set_normal(id, rule);
        let device = self.devices.entry(device_key(id).into()).or_default();
        device.phases.pending |= 1 << rule;
        device.deadlines.push((rule, due));
        self.timers.insert((due, id.clone(), rule));
    }

    pub(super) fn set_raised(&mut self, id: &DeviceId, rule: usize) {
        self.set_normal(id, rule);
        let device = self.devices.entry(device_key(id).into()).or_default();
        device.phases.raised |= 1 << rule;
    }

    pub(super) fn set_normal(&mut self, id: &DeviceId, rule: usize) {
        let Some(device) = self.devices.get_mut(device_key(id)) else {
            return;
        };
        device.phases.pending &= !(1 << rule);
        device.phases.raised &= !(1 << rule);
        if let Some(at) = device.deadlines.iter().position(|found| found.0 == rule) {
            let (_, due) = device.deadlines.swap_remove(at);
            self.timers.remove(&(due, id.clone(), rule));
        }
        if device.phases == DevicePhases::default() {
            self.devices.remove(device_key(id));
        }
    }

    pub(super) fn remove(&mut self, id: &DeviceId) {
        let device = self.devices.remove(device_key(id)).unwrap_or_default();
        for (rule, due) in device.deadlines {
            self.timers.remove(&(due, id.clone(), rule));
        }
    }

    /// Returns the deadline, device and rule of the earliest timer, if it is due at `now`.
    pub(super) fn first_due(&self, now: Timestamp) -> Option<(Timestamp, DeviceId, usize)> {
        self.timers.first().filter(|timer| timer.0 <= now).cloned()
    }
}
