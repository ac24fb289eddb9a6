//! Polls a session's deliveries and its end.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Context;

use crate::connection::Connection;
use crate::connection::feature::deliver;
use crate::error::Ending;

/// Waits for what the hub has for a device, or for the hub to cut its session, inside the task of the
/// connection: a task of its own for each idle connection would cost more than the future.
#[derive(Default)]
pub(crate) struct Watch(RefCell<Option<Pin<Box<dyn Future<Output = ()>>>>>);

impl Watch {
    pub(crate) fn set(&self, connection: Rc<Connection>) {
        *self.0.borrow_mut() = Some(Box::pin(async move {
            loop {
                let delivered = async {
                    let delivery = connection.session.next_delivery().await;
                    deliver(&connection, delivery).await;
                };
                tokio::select! {
                    biased;
                    // also while the client does not read what it is sent
                    reason = connection.session.closed() => {
                        return connection.close(Ending::Hub(reason));
                    }
                    () = delivered => {}
                }
            }
        }));
    }

    pub(crate) fn poll(&self, context: &mut Context<'_>) {
        // taken out while it runs: closing a socket may come back here
        let Some(mut watch) = self.0.borrow_mut().take() else {
            return;
        };
        if watch.as_mut().poll(context).is_pending() {
            *self.0.borrow_mut() = Some(watch);
        }
    }
}
