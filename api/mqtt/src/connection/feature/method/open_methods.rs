//! Direct method calls that await a client's response.

use std::cell::{Cell, RefCell};

use roost_edge::MethodReply;

/// Pending method calls. Request ids count up from 1, in hexadecimal.
#[derive(Default)]
pub(crate) struct PendingMethods {
    last: Cell<u64>,
    open: RefCell<Vec<(u64, MethodReply)>>,
}

impl PendingMethods {
    pub(crate) fn add(&self, reply: MethodReply) -> u64 {
        let rid = self.last.get() + 1;
        self.last.set(rid);
        let mut open = self.open.borrow_mut();
        open.retain(|(_, reply)| !reply.is_over());
        open.push((rid, reply));
        rid
    }

    /// Removes and returns the reply handle for `rid`, or `None` if the call is unknown or has ended.
    pub(crate) fn take(&self, rid: &str) -> Option<MethodReply> {
        let rid = u64::from_str_radix(rid, 16).ok()?;
        let mut open = self.open.borrow_mut();
        let index = open.iter().position(|(entry, _)| *entry == rid)?;
        let (_, reply) = open.swap_remove(index);
        if open.is_empty() {
            *open = Vec::new();
        }
        (!reply.is_over()).then_some(reply)
    }
}
