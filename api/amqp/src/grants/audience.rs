//! Finds the downstream identity on whose behalf an IoT Edge gateway presents its `$edgeHub` token.
//!
//! The audience is `{host}/devices/{id}[/modules/{id}]` with each id percent-encoded. Source: azure-iot-sdk-csharp,
//! `AmqpAuthenticationRefresher.cs` (`CreateAmqpCbsAudience`).

use percent_encoding::percent_decode_str;
use roost_model::{Identity, SasToken};

use super::TokenIdentity;

/// Returns the identity in `audience`, if `token` is signed with the key of a gateway's `$edgeHub` and the audience
/// names an identity other than that module and its device. The edge decides whether it is a descendant of the gateway.
pub(crate) fn on_behalf_of(token: &str, audience: &str) -> Option<TokenIdentity> {
    let token = SasToken::parse(token).ok()?;
    if token.policy().is_some() || token.path().len() != 4 || token.id_at(3) != "$edgeHub" {
        return None;
    }
    // The Node.js SDK sends its token's resource as the audience, with even the slashes percent-encoded.
    let audience = if audience.contains('/') {
        audience.into()
    } else {
        percent_decode_str(audience).decode_utf8().ok()?
    };
    let path = audience
        .split_once("://")
        .map_or(&*audience, |(_, rest)| rest);
    let written = match path
        .trim_end_matches('/')
        .split('/')
        .collect::<Vec<_>>()
        .as_slice()
    {
        [_, "devices", device] => (*device).to_owned(),
        [_, "devices", device, "modules", module] => format!("{device}/{module}"),
        _ => return None,
    };
    let decoded: Option<Identity> = percent_decode_str(&written)
        .decode_utf8()
        .ok()
        .and_then(|text| text.parse().ok());
    let mut candidates = decoded.into_iter().chain(written.parse().ok());
    let first = candidates.next()?;
    let second = candidates.next().filter(|second| *second != first);
    let is_gateway = |identity: &Identity| {
        let device = identity.device.as_str();
        (device == token.id_at(1) || token.path().get(1).is_some_and(|written| written == device))
            && identity
                .module
                .as_ref()
                .is_none_or(|module| module.as_str() == "$edgeHub")
    };
    let is_own = is_gateway(&first) || second.as_ref().is_some_and(is_gateway);
    (!is_own).then_some(TokenIdentity {
        written: first,
        decoded: second,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(resource: &str, audience: &str) -> Option<String> {
        let token = format!("SharedAccessSignature sr={resource}&sig=AAAA&se=1");
        on_behalf_of(&token, audience).map(|token_identity| token_identity.written.to_string())
    }

    #[test]
    fn the_token_of_an_edge_hub_is_for_the_identity_in_its_audience() {
        let edge_hub = "h%2Fdevices%2Fgw%2Fmodules%2F%2524edgeHub";
        for (audience, expected) in [
            ("h/devices/leaf%3A1", Some("leaf:1")),
            ("h%2Fdevices%2Fleaf", Some("leaf")),
            ("h/devices/gw/modules/filter", Some("gw/filter")),
            ("h/devices/child/modules/%24edgeHub", Some("child/$edgeHub")),
            ("h/devices/gw/modules/%24edgeHub", None),
            (edge_hub, None),
            ("h/devices/gw", None),
            ("h", None),
        ] {
            assert_eq!(
                target(edge_hub, audience).as_deref(),
                expected,
                "{audience}"
            );
        }
    }

    #[test]
    fn the_audience_of_other_tokens_is_ignored() {
        assert_eq!(target("h%2Fdevices%2Fgw", "h/devices/leaf"), None);
        assert_eq!(
            target("h%2Fdevices%2Fgw%2Fmodules%2Ffilter", "h/devices/leaf"),
            None
        );
    }
}
