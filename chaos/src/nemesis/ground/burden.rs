use super::network::Network;
use super::wire::Relay;

/// An impairment of all packets that a node sends.
#[derive(Debug, Clone, Copy)]
pub(in crate::nemesis) enum Impairment {
    /// A delay of 60 ± 20 ms.
    Delay,
    /// A limit of 2 Mbit/s, about what a node needs. Excess packets are queued, and dropped if they wait too long.
    Throttle,
}

/// A guard that removes a node's impairment when dropped.
#[derive(Debug)]
pub(in crate::nemesis) struct ImpairmentGuard<'a> {
    network: &'a Network,
    machine: u64,
    mechanism: Mechanism,
}

#[derive(Debug)]
enum Mechanism {
    Kernel,
    Program(Relay),
}

impl Impairment {
    /// Returns the arguments for `tc`.
    fn queue(self) -> &'static [&'static str] {
        match self {
            Self::Delay => &["netem", "delay", "60ms", "20ms"],
            Self::Throttle => &["tbf", "rate", "2mbit", "burst", "16kb", "latency", "400ms"],
        }
    }

    /// Returns the arguments for the user-space relay.
    fn args(self) -> &'static [&'static str] {
        match self {
            Self::Delay => &["late", "40", "80"],
            Self::Throttle => &["narrow", "2000000"],
        }
    }
}

impl Network {
    /// Impairs all packets that a node sends.
    ///
    /// # Errors
    /// Both `tc` and the user-space relay fail.
    pub(in crate::nemesis) fn impair(
        &self,
        machine: u64,
        impairment: Impairment,
    ) -> anyhow::Result<ImpairmentGuard<'_>> {
        ImpairmentGuard::new(self, machine, impairment)
    }
}

impl<'a> ImpairmentGuard<'a> {
    pub(super) fn new(
        network: &'a Network,
        machine: u64,
        impairment: Impairment,
    ) -> anyhow::Result<Self> {
        let mechanism = match network.shape(machine, impairment.queue()) {
            Ok(()) => Mechanism::Kernel,
            // The kernel lacks this queueing discipline, so fall back to the user-space relay.
            Err(_) => Mechanism::Program(network.relay(machine, impairment.args())?),
        };
        Ok(Self {
            network,
            machine,
            mechanism,
        })
    }

    /// The mechanism that impairs the packets.
    pub(in crate::nemesis) fn mechanism(&self) -> &'static str {
        match self.mechanism {
            Mechanism::Kernel => "the kernel",
            Mechanism::Program(_) => "a program between the node and the bridge",
        }
    }

    /// Removes the impairment and returns the number of packets that had to queue.
    pub(in crate::nemesis) fn remove(mut self) -> u64 {
        match &mut self.mechanism {
            Mechanism::Kernel => {
                let queue = self.network.queue(self.machine).unwrap_or_default();
                first_number(queue.split("overlimits ").nth(1).unwrap_or_default())
            }
            Mechanism::Program(relay) => first_number(&relay.end()),
        }
    }
}

impl Drop for ImpairmentGuard<'_> {
    fn drop(&mut self) {
        if matches!(self.mechanism, Mechanism::Kernel) {
            self.network.unshape(self.machine);
        }
    }
}

fn first_number(text: &str) -> u64 {
    let digits = text.split(|letter: char| !letter.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}
