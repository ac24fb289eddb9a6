//! Runs the workload of [issued certificates](roost_harness::issuance) under random faults.

use roost_actors::{HubError, IdentityDraft, Requester};
use roost_edge::Edge;
use roost_model::{Authentication, CertificateChain, Permissions, Precondition};
use roost_provisioning::est::{self, EnrollRequest};
use roost_provisioning::{Administration, EnrollmentKind, IssueError};

use super::*;
use crate::nemesis::{Fault, Nemesis};
use crate::random::Random;
use roost_harness::issuance::{self, CA, Hub, Request};

/// The simulated time during which devices begin, in milliseconds.
const DURATION: u64 = 30_000;

struct FaultyCluster {
    world: World,
    nemesis: Nemesis,
}

impl FaultyCluster {
    fn step(&mut self) {
        self.nemesis.step(&mut self.world).unwrap();
        self.world.step().unwrap();
    }
}

impl Hub for FaultyCluster {
    async fn send(&mut self, node: u64, device: &str, request: Request) -> Option<(u16, String)> {
        // A node that has lost its disk is replaced under a new id.
        let node = self.world.nodes.values().nth(node as usize - 1)?;
        let edge = node.services()?.edge.all_hubs().pop()?;
        let result = done(
            node,
            Box::pin(serve(edge, device.parse().unwrap(), request)),
        );
        // The task drops its reference when it ends, or when its node crashes.
        while Arc::strong_count(&result) > 1 {
            self.step();
        }
        let result = result.lock().take()?;
        Some(result.unwrap_or_else(|error| (error.http_status(), error.to_string())))
    }

    async fn sleep(&mut self, duration: Duration) {
        (0..duration.as_millis()).for_each(|_| self.step());
    }
}

async fn serve(
    edge: Edge,
    identity: Identity,
    request: Request,
) -> Result<(u16, String), IssueError> {
    let (hub, id) = (edge.client(), identity.device.as_str());
    let service = Administration::new(edge.clone(), Permissions::ALL);
    let chain = |der| CertificateChain::from_der(vec![der]).unwrap();
    let enroll = |certificate, authorization, csr: String| {
        let request = EnrollRequest {
            ca: None,
            certificate,
            authorization,
            body: csr.into_bytes(),
            peer: "sim".to_owned(),
        };
        est::enroll(&edge, request)
    };
    let status: Result<u16, HubError> = match request {
        Request::Enroll { authorization, csr } => {
            return Ok((200, enroll(None, Some(authorization), csr).await?));
        }
        Request::Renew { held, csr } => {
            return Ok((200, enroll(Some(chain(held.der)), None, csr).await?));
        }
        Request::PutEnrollment { key, replaces } => {
            let precondition = if replaces {
                Precondition::Any
            } else {
                Precondition::None
            };
            let document = issuance::enrollment(&key);
            let service =
                service.with_issuer(id, serde_json::from_value(document.clone()).unwrap());
            let document = serde_json::from_value(document).unwrap();
            service
                .put_enrollment(EnrollmentKind::Individual, id, document, precondition)
                .await?;
            Ok(200)
        }
        Request::Connect(held) => {
            let requester = Requester::Credential(Credential::Certificate(chain(held.der)));
            hub.device_grant(&identity, requester).await.map(|_| 200)
        }
        Request::Revoke => hub
            .revoke_certificates(&identity.device)
            .await
            .map(|()| 204),
        Request::Delete => hub
            .delete_identity(&identity, Precondition::None)
            .await
            .map(|()| 204),
        Request::Create => {
            let mut draft = IdentityDraft::new(identity.clone());
            draft.authentication = Some(Authentication::CertificateAuthority);
            hub.create_identity(draft).await.map(|_| 200)
        }
    };
    Ok((status?, String::new()))
}

#[test]
fn ended_certificates_stay_refused_under_random_faults() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=20, 1) {
        println!("seed {seed}");
        let mut world = formed(seed, "certificates");
        let node = &world.nodes[&NodeId(1)];
        let service = Administration::new(node.services().unwrap().edge.pinned(), Permissions::ALL);
        let created = done(node, async move {
            service
                .configure(serde_json::from_str(r#"{"idScope": "0sim"}"#).unwrap())
                .await?;
            service
                .put_issuance(CA, &Default::default(), Precondition::None)
                .await
        });
        assert!(
            world
                .run_until(LIMIT, |_| created.lock().is_some())
                .unwrap()
        );
        created.lock().take().unwrap().unwrap();
        let mut nemesis = Nemesis::new(Random::new(seed, "nemesis"));
        // A node that starts with a wrong clock may refuse valid certificates.
        nemesis.allows = |fault| !matches!(fault, Fault::WrongClock { .. });
        let end = world.time.now() + DURATION;
        let mut workload = issuance::Workload::new(FaultyCluster { world, nemesis });
        let run = async {
            let mut number = 0;
            while number < 3 || workload.hub.world.time.now() < end {
                workload.run_device(number).await?;
                number += 1;
            }
            workload.audit().await
        };
        // The cluster advances the simulation itself, so no future is ever pending.
        run.now_or_never().unwrap().unwrap();
    }
}
