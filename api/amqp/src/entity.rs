//! Errors for missing entities, worded as Event Hubs clients expect.
//!
//! .NET, Java and JavaScript distinguish a missing entity from a network failure by the text alone: they look for `The
//! messaging entity … could not be found`, and retry for minutes without it. Source: azure-sdk-for-net, `AmqpError.cs`;
//! azure-sdk-for-java, `ExceptionUtil.java`; azure-sdk-for-js, `core-amqp/src/errors.ts`.

use roost_edge::Refusal;
use roost_model::{ErrorCode, HubName, PartitionId, shorten};

/// Maximum number of characters of a name quoted in errors and logs.
const MAX_QUOTED_BYTES: usize = 260;

/// Returns the error for an unknown event stream. The correct name is disclosed only to clients with a policy token.
pub(crate) fn no_stream(name: &str, disclosed_hub: Option<&HubName>) -> Refusal {
    let hint = disclosed_hub.map(HubName::event_stream);
    let hint = hint.map(|stream| format!("this hub's event stream is EntityPath={stream}"));
    not_found(ErrorCode::AmqpAddressNotFound, name, hint)
}

/// Returns the error for an unknown consumer group.
pub(crate) fn no_group(name: &str, groups: &[String]) -> Refusal {
    let hint = match groups {
        [only] => format!("this hub's only consumer group is {only}"),
        groups => format!("this hub's consumer groups are {}", groups.join(", ")),
    };
    not_found(ErrorCode::AmqpAddressNotFound, name, Some(hint))
}

/// Returns the error for an unknown partition.
pub(crate) fn no_partition(name: &str, count: u16) -> Refusal {
    let last = count.saturating_sub(1);
    let hint = format!("the event stream's partitions are 0 to {last}");
    not_found(ErrorCode::PartitionNotFound, name, Some(hint))
}

/// Returns the error for an unknown address.
pub(crate) fn no_address(text: &str) -> Refusal {
    not_found(ErrorCode::AmqpAddressNotFound, text, None)
}

/// Returns the error for an attempt to send directly to the event stream.
pub(crate) fn read_only(stream: &str) -> Refusal {
    let text = format!("{stream} is the event stream of a hub, which is read-only for back ends");
    Refusal::new(ErrorCode::OperationNotAvailableInCurrentTier, text)
}

/// Refuses partitions that the event stream does not have.
pub(crate) fn check_partition(partition: PartitionId, count: u16) -> Result<(), Refusal> {
    if partition.get() < count {
        return Ok(());
    }
    Err(no_partition(&partition.to_string(), count))
}

fn not_found(code: ErrorCode, name: &str, hint: Option<String>) -> Refusal {
    // Debug formatting escapes line breaks, which the clients' patterns do not match.
    let name = shorten(name, MAX_QUOTED_BYTES);
    let mut text = format!("The messaging entity {name:?} could not be found");
    if let Some(hint) = hint {
        text.push_str(": ");
        text.push_str(&hint);
    }
    Refusal::new(code, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_hubs_clients_recognise_a_name_that_does_not_exist() {
        let hub = HubName::parse("myhub.example.com").unwrap();
        let groups = ["$Default".to_owned(), "alerts".to_owned()];
        for refusal in [
            no_stream("iothub-ehub-old-1-2", Some(&hub)),
            no_stream("a\nb", None),
            no_group("nobody", &groups),
            no_partition("16", 16),
            no_address("/queue"),
        ] {
            let text = refusal.to_string();
            let rest = text.strip_prefix("The messaging entity ").unwrap();
            let (name, _) = rest.split_once(" could not be found").unwrap();
            assert!(!name.contains('\n'), "{text}");
        }
    }

    #[test]
    fn the_error_lists_the_valid_names() {
        let hub = HubName::parse("myhub.example.com").unwrap();
        let text = no_stream("old", Some(&hub)).to_string();
        assert!(text.ends_with("is EntityPath=myhub"), "{text}");
        let text = no_stream("old", None).to_string();
        assert!(!text.contains("myhub"), "{text}");
        let text = no_group("x", &["$Default".to_owned()]).to_string();
        assert!(text.ends_with("only consumer group is $Default"), "{text}");
        let text = no_partition("16", 16).to_string();
        assert!(text.ends_with("partitions are 0 to 15"), "{text}");
    }

    #[test]
    fn a_partition_out_of_range_is_refused() {
        assert_eq!(check_partition(PartitionId(15), 16), Ok(()));
        let refused = check_partition(PartitionId(16), 16).unwrap_err();
        assert_eq!(refused.code(), ErrorCode::PartitionNotFound);
    }
}
