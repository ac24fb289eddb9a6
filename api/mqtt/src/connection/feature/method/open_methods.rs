//! The direct methods that await the answer of a client.

use std::cell::{Cell, RefCell};

use roost_edge::MethodReply;

/// Methods that a client was asked to do and has not answered. Request ids count up from 1, in
/// hexadecimal.
#[derive(Default)]
pub(crate) struct OpenMethods {
    last: Cell<u64>,
    open: RefCell<Vec<(u64, MethodReply)>>,
}

impl OpenMethods {
    pub(crate) fn add(&self, reply: MethodReply) -> u64 {
        let rid = self.last.get() + 1;
        self.last.set(rid);
        let mut open = self.open.borrow_mut();
        open.retain(|(_, reply)| !reply.is_over());
        open.push((rid, reply));
        rid
    }

    /// The place for the answer to a request; none when it was answered, is over, or never was.
    pub(crate) fn take(&self, rid: &str) -> Option<MethodReply> {
        let rid = u64::from_str_radix(rid, 16).ok()?;
        let mut open = self.open.borrow_mut();
        let at = open.iter().position(|(known, _)| *known == rid)?;
        let (_, reply) = open.swap_remove(at);
        if open.is_empty() {
            *open = Vec::new();
        }
        (!reply.is_over()).then_some(reply)
    }
}
