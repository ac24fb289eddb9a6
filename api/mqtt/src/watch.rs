//! Forwards a session's deliveries to the client, and closes the connection when the session ends.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Context;

use crate::connection::Connection;
use crate::connection::feature::deliver;
use crate::error::Ending;

/// A future that forwards a session's deliveries until the hub closes it. It runs in the connection's task, which is
/// cheaper than another task for each idle connection.
#[derive(Default)]
pub(crate) struct DeliveryForwarder(RefCell<Option<Pin<Box<dyn Future<Output = ()>>>>>);

impl DeliveryForwarder {
    pub(crate) fn set(&self, connection: Rc<Connection>) {
        *self.0.borrow_mut() = Some(Box::pin(async move {
            loop {
                let delivered = async {
                    let delivery = connection.session.next_delivery().await;
                    deliver(&connection, delivery).await;
                };
                tokio::select! {
                    biased;
                    // Polled even while a delivery is blocked on the client.
                    reason = connection.session.closed() => {
                        return connection.close(Ending::Hub(reason));
                    }
                    () = delivered => {}
                }
            }
        }));
    }

    pub(crate) fn poll(&self, context: &mut Context<'_>) {
        // Take the future out while polling it, because closing a socket may re-enter this function.
        let Some(mut watch) = self.0.borrow_mut().take() else {
            return;
        };
        if watch.as_mut().poll(context).is_pending() {
            *self.0.borrow_mut() = Some(watch);
        }
    }
}
