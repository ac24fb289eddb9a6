//! A back end that invokes direct methods.

use std::time::Duration;

use roost_actors::MethodCall;

use super::Client;
use crate::history::{Call, Outcome, Value};

/// Invokes methods on random devices. Subscribed devices execute them.
pub(super) async fn run(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_device();
        let number = client.next_value();
        let open = client.begin(Call::Invoke {
            device: device.name.clone(),
            number,
        });
        let call = MethodCall {
            name: number.to_string(),
            payload: Vec::new(),
            connect_timeout: Duration::from_millis(client.random.between(0, 500)),
            response_timeout: Duration::from_millis(client.random.between(100, 2_000)),
        };
        let hub = client.services.system.hub();
        let response = hub.invoke_method(&device.identity, call).await;
        open.end(match response {
            Ok(response) => Outcome::Done(Value::Answer(response.status as u64)),
            // Whatever the error is, the device may have run the method.
            Err(_) => Outcome::Unknown,
        });
        client.idle(400).await;
    }
}
