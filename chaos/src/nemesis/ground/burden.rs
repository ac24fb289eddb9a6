use super::network::Network;
use super::wire::Wire;

/// An impairment of all packets that a node sends.
#[derive(Debug, Clone, Copy)]
pub(in crate::nemesis) enum Burden {
    /// A delay of 60 ± 20 ms.
    Late,
    /// A limit of 2 Mbit/s, about what a node needs. Excess packets are queued, and dropped if they wait too long.
    Narrow,
}

/// A guard that removes a node's impairment when dropped.
#[derive(Debug)]
pub(in crate::nemesis) struct Burdened<'a> {
    network: &'a Network,
    place: u64,
    by: By,
}

#[derive(Debug)]
enum By {
    Kernel,
    Program(Wire),
}

impl Burden {
    /// Returns the arguments for `tc`.
    fn queue(self) -> &'static [&'static str] {
        match self {
            Self::Late => &["netem", "delay", "60ms", "20ms"],
            Self::Narrow => &["tbf", "rate", "2mbit", "burst", "16kb", "latency", "400ms"],
        }
    }

    /// Returns the arguments for the user-space relay.
    fn words(self) -> &'static [&'static str] {
        match self {
            Self::Late => &["late", "40", "80"],
            Self::Narrow => &["narrow", "2000000"],
        }
    }
}

impl Network {
    /// Impairs all packets that a node sends.
    ///
    /// # Errors
    /// Neither the kernel nor a program can do it.
    pub(in crate::nemesis) fn burden(
        &self,
        place: u64,
        burden: Burden,
    ) -> anyhow::Result<Burdened<'_>> {
        Burdened::new(self, place, burden)
    }
}

impl<'a> Burdened<'a> {
    pub(super) fn new(network: &'a Network, place: u64, burden: Burden) -> anyhow::Result<Self> {
        let by = match network.shape(place, burden.queue()) {
            Ok(()) => By::Kernel,
            // The kernel has no such queue.
            Err(_) => By::Program(network.wire(place, burden.words())?),
        };
        Ok(Self { network, place, by })
    }

    /// The mechanism that impairs the packets.
    pub(in crate::nemesis) fn by(&self) -> &'static str {
        match self.by {
            By::Kernel => "the kernel",
            By::Program(_) => "a program between the node and the bridge",
        }
    }

    /// Removes the impairment and returns the number of packets that had to queue.
    pub(in crate::nemesis) fn lift(mut self) -> u64 {
        match &mut self.by {
            By::Kernel => {
                let queue = self.network.queue(self.place).unwrap_or_default();
                first_number(queue.split("overlimits ").nth(1).unwrap_or_default())
            }
            By::Program(wire) => first_number(&wire.end()),
        }
    }
}

impl Drop for Burdened<'_> {
    fn drop(&mut self) {
        if matches!(self.by, By::Kernel) {
            self.network.unshape(self.place);
        }
    }
}

fn first_number(text: &str) -> u64 {
    let digits = text.split(|letter: char| !letter.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}
