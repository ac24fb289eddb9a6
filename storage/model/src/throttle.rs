//! The classes of operations that have rate limits, and how nodes share a limit.

/// Operations that count against one rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum OperationClass {
    Telemetry,
    Connect,
    Twin,
    Method,
    Registry,
    Query,
    /// Cloud-to-device messages that are sent.
    Message,
    Job,
}

impl OperationClass {
    pub const ALL: [Self; 8] = [
        Self::Telemetry,
        Self::Connect,
        Self::Twin,
        Self::Method,
        Self::Registry,
        Self::Query,
        Self::Message,
        Self::Job,
    ];

    /// Returns the name of the `throttle` setting that limits this class. It is also the class's label in metrics.
    pub const fn setting(self) -> &'static str {
        match self {
            Self::Telemetry => "telemetry_per_second",
            Self::Connect => "connects_per_second",
            Self::Twin => "twins_per_second",
            Self::Method => "methods_per_second",
            Self::Registry => "registry_per_second",
            Self::Query => "queries_per_second",
            Self::Message => "messages_per_second",
            Self::Job => "jobs_per_second",
        }
    }
}

/// Returns a node's max-min fair share of `limit`, given its own demand and that of the other nodes. The shares of all
/// nodes add up to the limit: unused capacity is split evenly.
pub fn fair_share(limit: f64, own: f64, others: &[f64]) -> f64 {
    let mut demands = [others, &[own]].concat();
    demands.sort_by(f64::total_cmp);
    let mut left = limit;
    for (served, demand) in demands.iter().enumerate() {
        let even = left / (demands.len() - served) as f64;
        if *demand > even {
            return own.min(even);
        }
        left -= demand;
    }
    own + left / demands.len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_follow_the_demand_and_add_up_to_the_limit() {
        for (demands, shares) in [
            ([0.0, 0.0, 0.0], [300.0, 300.0, 300.0]),
            ([600.0, 0.0, 0.0], [700.0, 100.0, 100.0]),
            ([5000.0, 100.0, 0.0], [800.0, 100.0, 0.0]),
            ([5000.0, 500.0, 100.0], [400.0, 400.0, 100.0]),
        ] {
            let share = |node: usize| {
                let others = [demands[(node + 1) % 3], demands[(node + 2) % 3]];
                fair_share(900.0, demands[node], &others)
            };
            assert_eq!([0, 1, 2].map(share), shares);
        }
    }
}
