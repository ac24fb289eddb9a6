//! The per-connection state of a listener.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::task::Context;

use roost_model::CertificateChain;
use roost_model::x509::InvalidChain;

use crate::connection::Connection;
use crate::transport::Transport;
use crate::watch::DeliveryForwarder;

/// The client's certificate chain, or the reason it is invalid.
pub(crate) type Certificates = Result<CertificateChain, InvalidChain>;

/// The state of a connection before and after CONNECT.
pub(crate) struct Slot {
    pub peer: Rc<str>,
    pub transport: Transport,
    /// The client certificates. The CONNECT handler takes them, as they are not needed afterwards.
    pub certificates: Cell<Option<Certificates>>,
    /// Whether CONNECT was refused and the refusal logged.
    pub refused: Cell<bool>,
    /// The number under which the worker has registered the session.
    number: OnceCell<u64>,
    watch: DeliveryForwarder,
}

impl Slot {
    pub(crate) fn new(
        peer: impl Into<Rc<str>>,
        transport: Transport,
        certificates: Option<Certificates>,
    ) -> Self {
        Self {
            peer: peer.into(),
            transport,
            certificates: Cell::new(certificates),
            refused: Cell::new(false),
            number: OnceCell::new(),
            watch: DeliveryForwarder::default(),
        }
    }

    /// Registers an attached session with the worker and starts polling it.
    pub(crate) fn attached(&self, connection: &Rc<Connection>) {
        let _ = self.number.set(connection.worker.add(connection));
        self.watch.set(Rc::clone(connection));
    }

    pub(crate) fn poll_watch(&self, context: &mut Context<'_>) {
        self.watch.poll(context);
    }

    pub(crate) fn number(&self) -> Option<u64> {
        self.number.get().copied()
    }
}
