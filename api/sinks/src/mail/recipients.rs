//! Decides who gets a mail about which alarms.

use std::collections::{BTreeMap, BTreeSet};

use lettre::Address;
use lettre::message::Mailbox;
use roost_model::routing::{Endpoint, RECIPIENTS_KEY, RoutedMessage};

use crate::invalid::{InvalidSetting, invalid};
use crate::notice::enrichment;

const MAX_FIXED: usize = 20;
const MAX_PER_TAG: usize = 5;
const ANY_DOMAIN: &str = "any";

pub(super) struct Recipients {
    /// Those of `to`, who get everything.
    fixed: Vec<Mailbox>,
    /// In lower case.
    domains: Vec<String>,
}

/// A recipient, and the messages for them.
pub(super) type List<'m> = (Mailbox, Vec<&'m RoutedMessage>);

impl Recipients {
    pub(super) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let fixed = endpoint.to.iter().flatten().map(|text| mailbox("to", text));
        let fixed = fixed.collect::<Result<Vec<_>, _>>()?;
        if !(1..=MAX_FIXED).contains(&fixed.len()) {
            return Err(invalid(
                "to",
                format!("expected 1 to {MAX_FIXED} addresses"),
            ));
        }
        let domains = Vec::from_iter(
            endpoint
                .domains
                .iter()
                .flatten()
                .map(|it| it.trim().to_lowercase()),
        );
        if let Some(bad) = domains.iter().find(|it| Address::new("a", it).is_err()) {
            return Err(invalid(
                "domains",
                format!("{bad:.64?} is not a domain such as example.com, or {ANY_DOMAIN}"),
            ));
        }
        match (&endpoint.to_tag, domains.is_empty()) {
            (Some(_), true) => Err(InvalidSetting::Requires(
                "toTag",
                "domains, such as example.com, or any",
            )),
            (None, false) => Err(InvalidSetting::Requires("domains", "toTag")),
            _ => Ok(Self { fixed, domains }),
        }
    }

    pub(super) fn fixed_count(&self) -> usize {
        self.fixed.len()
    }

    /// Returns the lists of the fixed recipients, followed by those of the tags' recipients. Also returns a warning for
    /// each part of a tag that is ignored.
    pub(super) fn assign<'m>(
        &self,
        messages: &'m [RoutedMessage],
    ) -> (Vec<List<'m>>, BTreeSet<String>) {
        let (mut by_address, mut warnings) = (BTreeMap::<Address, Vec<_>>::new(), BTreeSet::new());
        for message in messages {
            // An array of addresses arrives as JSON.
            let tag = enrichment(message, RECIPIENTS_KEY).unwrap_or_default();
            let parts = tag.split(|it: char| it.is_whitespace() || ",;[]<>\"".contains(it));
            let mut addresses = BTreeSet::new();
            for part in parts.filter(|it| !it.is_empty()) {
                match self.allowed(part) {
                    Ok(address) if addresses.len() < MAX_PER_TAG => drop(addresses.insert(address)),
                    found => {
                        let fault = found.err().unwrap_or("is beyond the first five addresses");
                        warnings.insert(format!(
                            "{part:.64?} in the tag of the device {} {fault}",
                            message.sender.device
                        ));
                    }
                }
            }
            addresses
                .into_iter()
                .for_each(|it| by_address.entry(it).or_default().push(message));
        }
        by_address.retain(|address, _| {
            !self
                .fixed
                .iter()
                .any(|it| it.email.to_string().eq_ignore_ascii_case(address.as_ref()))
        });
        let fixed = self
            .fixed
            .iter()
            .map(|it| (it.clone(), Vec::from_iter(messages)));
        let tagged = by_address
            .into_iter()
            .map(|(address, all)| (address.into(), all));
        (fixed.chain(tagged).collect(), warnings)
    }

    fn allowed(&self, text: &str) -> Result<Address, &'static str> {
        let address: Address = text.parse().map_err(|_| "is not a mail address")?;
        let domain = address.domain().to_lowercase();
        let is_allowed = self
            .domains
            .iter()
            .any(|it| it == ANY_DOMAIN || *it == domain);
        is_allowed
            .then_some(address)
            .ok_or("is outside the endpoint's domains")
    }
}

/// Parses an address, which may have a name, as in `Roost <roost@example.com>`.
pub(super) fn mailbox(field: &'static str, text: &str) -> Result<Mailbox, InvalidSetting> {
    text.trim()
        .parse()
        .map_err(|_| invalid(field, format!("{text:.64?} is not a mail address")))
}
