//! Carries out a plan, and undoes it after a failure.
//!
//! Existing devices change last, because that closes their connections. Every step can be repeated, so an import that
//! was killed, or could not be undone, is finished by running it again.

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use reqwest::Method;
use roost::output::reasons;
use roost_model::{DeviceId, ErrorCode};
use serde_json::{Value, json};

use super::plan::Plan;
use super::registry::Registry;
use crate::service::{DeviceDraft, ServiceClient, ServiceError};

const CONCURRENCY: usize = 16;
/// The maximum number of attempts at a request while the hub throttles it or is unavailable.
const MAX_ATTEMPTS: u32 = 30;
const RETRY_DELAY: Duration = Duration::from_secs(1);

enum Step {
    CreateProfile {
        name: String,
        content: Value,
    },
    DeleteProfile {
        name: String,
        content: Value,
    },
    CreateDevice {
        device: DeviceId,
        login: Value,
        /// Whether the hub's export has shown that the device did not exist.
        was_absent: bool,
    },
    DeleteDevice {
        device: DeviceId,
    },
    SetLogin {
        device: DeviceId,
        new: Value,
        old: Value,
    },
}

/// What a step may have changed.
enum Effect {
    None,
    /// The given step undoes the change.
    Reversible(Step),
    Irreversible,
}

/// The outcome of a request and its retries.
struct Outcome {
    result: Result<(), ServiceError>,
    /// Whether an attempt has succeeded, or may have.
    has_effect: bool,
}

/// Makes all changes of a plan, or none.
///
/// # Errors
/// A step has failed, or Ctrl-C was pressed. The error says whether changes remain.
pub(super) async fn apply(
    client: &ServiceClient,
    plan: &Plan,
    registry: &Registry,
) -> anyhow::Result<()> {
    let mut effects = Vec::new();
    for phase in phases(plan, registry) {
        let (phase_effects, result) = run_phase(client, phase).await;
        effects.push(phase_effects);
        let Err(error) = result else { continue };
        return Err(match undo(client, effects).await {
            Ok(()) => error.context("nothing was imported"),
            Err(undo_error) => anyhow!(
                "{}; some changes remain ({}): run the command again to finish the import",
                reasons(&error),
                reasons(&undo_error)
            ),
        });
    }
    Ok(())
}

/// Returns the `authentication` of a device that logs in with a certificate of a registered CA.
pub(super) fn certificate_authentication() -> Value {
    json!({"type": "certificateAuthority"})
}

/// Returns the steps of a plan. The steps of one phase can run concurrently.
fn phases(plan: &Plan, registry: &Registry) -> Vec<Vec<Step>> {
    let mut phases = Vec::new();
    for (name, content) in plan.unused_profiles.clone() {
        phases.push(vec![Step::DeleteProfile { name, content }]);
    }
    for (name, content) in plan.new_profiles.clone() {
        phases.push(vec![Step::CreateProfile { name, content }]);
    }
    let (mut created, mut changed) = (Vec::new(), Vec::new());
    for (profile, user) in plan.assignments() {
        let device = user.device.clone();
        let mut new = json!({"profile": profile});
        if let Some(hash) = &user.hash {
            new["primaryPasswordHash"] = hash.to_string().into();
        }
        let Some(existing) = registry.device(&device) else {
            created.push(Step::CreateDevice {
                device,
                login: new,
                was_absent: registry.has_devices(),
            });
            continue;
        };
        let mut old = json!({"profile": existing.mqtt.profile});
        if user.hash.is_some() {
            match &existing.mqtt.primary_password_hash {
                Some(hash) => old["primaryPasswordHash"] = hash.as_str().into(),
                None => old["primaryPassword"] = Value::Null,
            }
        }
        if new != old {
            changed.push(Step::SetLogin { device, new, old });
        }
    }
    phases.extend([created, changed]);
    phases
}

/// Runs steps until one fails or Ctrl-C is pressed, and then waits for those that have begun.
async fn run_phase(client: &ServiceClient, steps: Vec<Step>) -> (Vec<Effect>, anyhow::Result<()>) {
    let mut steps = steps.into_iter();
    let mut running = FuturesUnordered::new();
    let mut interrupt = pin!(tokio::signal::ctrl_c());
    let mut effects = Vec::new();
    let mut result = Ok(());
    loop {
        while result.is_ok()
            && running.len() < CONCURRENCY
            && let Some(step) = steps.next()
        {
            running.push(step.run(client));
        }
        tokio::select! {
            _ = &mut interrupt, if result.is_ok() => result = Err(anyhow!("interrupted")),
            finished = running.next() => {
                let Some((effect, step_result)) = finished else {
                    return (effects, result);
                };
                effects.push(effect);
                result = result.and(step_result);
            }
        }
    }
}

async fn undo(client: &ServiceClient, phases: Vec<Vec<Effect>>) -> anyhow::Result<()> {
    let mut is_complete = true;
    for effects in phases.into_iter().rev() {
        let mut steps = Vec::new();
        for effect in effects {
            match effect {
                Effect::None => {}
                Effect::Reversible(step) => steps.push(step),
                Effect::Irreversible => is_complete = false,
            }
        }
        run_phase(client, steps).await.1?;
    }
    anyhow::ensure!(is_complete, "the old logins of some devices are unknown");
    Ok(())
}

impl Step {
    async fn run(self, client: &ServiceClient) -> (Effect, anyhow::Result<()>) {
        match self {
            Self::CreateProfile { name, content } => {
                let outcome = send(client, &["admin", "profiles", &name], Some(&content)).await;
                let context = format!("cannot create the profile {name}");
                let effect = outcome.effect(Self::DeleteProfile { name, content });
                (effect, outcome.result.context(context))
            }
            Self::DeleteProfile { name, content } => {
                let outcome = send(client, &["admin", "profiles", &name], None).await;
                let context = format!("cannot delete the profile {name}");
                let effect = outcome.effect(Self::CreateProfile { name, content });
                (effect, outcome.result.context(context))
            }
            Self::CreateDevice {
                device,
                login,
                was_absent,
            } => {
                let mut context = format!("cannot import {device}");
                let (effect, result) = create_device(client, device, &login, was_absent).await;
                if matches!(&result, Err(error) if error.is(ErrorCode::TooManyDevices)) {
                    context.push_str(" without a higher limits.max_identities");
                }
                (effect, result.context(context))
            }
            Self::DeleteDevice { device } => {
                let outcome = send(client, &["devices", device.as_str()], None).await;
                let context = format!("cannot delete {device}");
                (Effect::Irreversible, outcome.result.context(context))
            }
            Self::SetLogin { device, new, old } => {
                let outcome = send(client, &["devices", device.as_str(), "mqtt"], Some(&new)).await;
                let context = format!("cannot change the login of {device}");
                let (new, old) = (old, new);
                let effect = outcome.effect(Self::SetLogin { device, new, old });
                (effect, outcome.result.context(context))
            }
        }
    }
}

impl Outcome {
    /// Returns whether a device may be deleted to undo its creation. An attempt without a response counts only if the
    /// device is known to have been absent.
    fn has_created(&self, was_absent: bool) -> bool {
        self.result.is_ok() || (self.has_effect && was_absent)
    }

    fn effect(&self, inverse: Step) -> Effect {
        if self.has_effect {
            Effect::Reversible(inverse)
        } else {
            Effect::None
        }
    }
}

/// Creates a device and sets its login. A device that turns out to exist also gets the login, but is never deleted.
async fn create_device(
    client: &ServiceClient,
    device: DeviceId,
    login: &Value,
    was_absent: bool,
) -> (Effect, Result<(), ServiceError>) {
    let has_password = !login["primaryPasswordHash"].is_null();
    let draft = json!(DeviceDraft {
        device_id: device.to_string(),
        status: "enabled",
        authentication: (!has_password).then(certificate_authentication),
        ..DeviceDraft::default()
    });
    let created = send(client, &["devices", device.as_str()], Some(&draft)).await;
    let is_ours = created.has_created(was_absent);
    let outcome = match &created.result {
        Err(error) if !error.is_conflict() => created,
        _ => send(client, &["devices", device.as_str(), "mqtt"], Some(login)).await,
    };
    let effect = if is_ours {
        Effect::Reversible(Step::DeleteDevice { device })
    } else if outcome.has_effect {
        Effect::Irreversible
    } else {
        Effect::None
    };
    (effect, outcome.result)
}

/// Sends a `PUT` with `body`, or a `DELETE` without one. Repeats it after transient errors.
async fn send(client: &ServiceClient, path: &[&str], body: Option<&Value>) -> Outcome {
    let mut has_effect = false;
    let mut attempts = 1;
    loop {
        let result = match body {
            Some(body) => client.send_json(Method::PUT, path, body).await.map(drop),
            None => match client.delete(path).await {
                Err(error) if error.is_not_found() => Ok(()),
                deleted => deleted.map(drop),
            },
        };
        let Err(error) = &result else {
            return Outcome {
                result,
                has_effect: true,
            };
        };
        let is_throttled = matches!(error, ServiceError::Refused(refusal) if refusal.status == 429);
        has_effect |= error.is_transient() && !error.is_unreachable() && !is_throttled;
        if !error.is_transient() || attempts == MAX_ATTEMPTS {
            return Outcome { result, has_effect };
        }
        attempts += 1;
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_that_may_have_existed_is_never_deleted() {
        let failed = |has_effect| Outcome {
            result: Err(ServiceError::TimedOut {
                address: String::new(),
            }),
            has_effect,
        };
        assert!(!failed(true).has_created(false) && !failed(false).has_created(true));
        assert!(failed(true).has_created(true));
        let created = Outcome {
            result: Ok(()),
            has_effect: true,
        };
        assert!(created.has_created(false));
    }
}
