//! Polls a session's deliveries and its end.

use std::cell::{OnceCell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use crate::connection::Connection;
use crate::connection::feature::deliver;
use crate::error::Ending;

/// A future that forwards a session's deliveries until the hub closes it. It runs in the connection's task, which is
/// cheaper than another task for each idle connection.
#[derive(Default)]
pub(crate) struct Watch {
    future: RefCell<Option<Pin<Box<dyn Future<Output = ()>>>>>,
    waker: OnceCell<Arc<WatchWaker>>,
}

/// Wakes the connection's task, and records that the watch is the reason.
struct WatchWaker {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for WatchWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl Watch {
    pub(crate) fn set(&self, connection: Rc<Connection>) {
        *self.future.borrow_mut() = Some(Box::pin(async move {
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

    /// Polls the future if it was woken. Must always be called by the same task.
    pub(crate) fn poll(&self, context: &mut Context<'_>) {
        // Take the future out while polling it, because closing a socket may re-enter this function.
        let Some(mut watch) = self.future.borrow_mut().take() else {
            return;
        };
        let waker = self.waker.get_or_init(|| {
            Arc::new(WatchWaker {
                is_woken: AtomicBool::new(true),
                task: context.waker().clone(),
            })
        });
        if waker.is_woken.swap(false, Ordering::Acquire)
            || roost_model::experiment!("MQTT_WATCH", 1) == 0
        {
            let waker = Waker::from(Arc::clone(waker));
            if watch
                .as_mut()
                .poll(&mut Context::from_waker(&waker))
                .is_ready()
            {
                return;
            }
        }
        *self.future.borrow_mut() = Some(watch);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Poll;

    use super::*;

    #[test]
    fn the_future_is_polled_initially_and_once_per_wake() {
        let watch = Watch::default();
        let wakers = Rc::new(RefCell::new(Vec::<Waker>::new()));
        let seen = Rc::clone(&wakers);
        *watch.future.borrow_mut() = Some(Box::pin(poll_fn(move |context| {
            seen.borrow_mut().push(context.waker().clone());
            Poll::<()>::Pending
        })));
        let mut context = Context::from_waker(Waker::noop());
        for polls in 1..3 {
            watch.poll(&mut context);
            watch.poll(&mut context);
            assert_eq!(wakers.borrow().len(), polls);
            wakers.borrow()[0].wake_by_ref();
        }
    }
}
