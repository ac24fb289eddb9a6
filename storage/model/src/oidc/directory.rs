//! The document that holds a hub's OpenID Connect issuers, signing keys, role grants and blocked users.

use std::collections::BTreeMap;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use thiserror::Error;

use super::issuer::{Grantee, Issuer};
use super::known_users::{KnownUser, KnownUsers};
use super::{InvalidIssuer, check_text};
use crate::customer::Customers;
use crate::limits::{MAX_BLOCKED_USERS, MAX_CLAIM_BYTES, MAX_ISSUERS, MAX_ROLE_GRANTS};
use crate::role::{Role, Roles};
use crate::user::User;

const MAX_NAME_BYTES: usize = 64;

/// The issuers of a hub. They are one document, so that an issuer and its grants change atomically.
///
/// Several issuers may share a URL, one for each audience. They have separate grants, but a block applies to all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserDirectory {
    /// The issuers, by name.
    pub issuers: BTreeMap<String, Issuer>,
    /// Stored in a document of its own.
    known_users: KnownUsers,
}

/// Why a user who was authenticated is no longer accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum UserRefused {
    #[error("the user is blocked")]
    Blocked,
    #[error("the user's issuer was changed or deleted")]
    IssuerChanged,
}

impl UserDirectory {
    /// Returns the current roles of a user, which may be none. If the user is known to have two subjects, the grants and
    /// blocks of both apply.
    ///
    /// # Errors
    /// The user is blocked, or the issuer is no longer the one that authenticated them.
    pub fn roles(&self, user: &User) -> Result<Roles, UserRefused> {
        let issuer = self
            .issuers
            .get(&user.issuer)
            .filter(|issuer| issuer.generation == user.generation)
            .ok_or(UserRefused::IssuerChanged)?;
        let url = &issuer.settings.url;
        let subjects = self.known_users.subjects_of(url, &user.subject);
        // A user whose login was renamed has several pairs, which share the subject of ID tokens.
        let has_blocked_pair = |other: &&str| {
            let paired = self.known_users.subjects_of(url, other);
            paired.iter().any(|one| self.is_blocked(issuer, one))
        };
        if self.is_blocked(issuer, &user.subject) || subjects[1..].iter().any(has_blocked_pair) {
            return Err(UserRefused::Blocked);
        }
        let groups = user.groups.iter().map(|group| Grantee::Group(group));
        let grantees = groups.chain(subjects.into_iter().map(Grantee::Subject));
        Ok(grantees
            .map(|grantee| issuer.roles_of(grantee))
            .fold(Roles::NONE, Roles::union))
    }

    /// Returns the users who have signed in.
    pub fn known_users(&self) -> &KnownUsers {
        &self.known_users
    }

    /// Replaces the users who have signed in.
    #[must_use]
    pub fn with_known_users(mut self, known_users: KnownUsers) -> Self {
        self.known_users = known_users;
        self
    }

    /// Returns whether a grant or block would no longer apply to one of the subjects of `user` if they were forgotten.
    pub fn depends_on(&self, user: &KnownUser) -> bool {
        let names_user = |issuer: &Issuer| {
            user.subjects().any(|subject| {
                issuer.blocked.contains(subject) || issuer.has_grant(Grantee::Subject(subject))
            })
        };
        let mut issuers = self.issuers.values();
        user.id_token_subject.is_some()
            && issuers.any(|issuer| issuer.settings.url == user.issuer_url && names_user(issuer))
    }

    /// Returns whether an issuer has this URL.
    pub fn has_url(&self, url: &str) -> bool {
        self.issuers
            .values()
            .any(|issuer| issuer.settings.url == url)
    }

    /// Returns the directory if `user` is an owner in it. This keeps owners from locking themselves out of a hub that
    /// no shared access policy may manage.
    ///
    /// # Errors
    /// The user would be locked out.
    pub fn require_owner(self, user: &User) -> Result<Self, InvalidIssuer> {
        if self
            .roles(user)
            .is_ok_and(|roles| roles.contains(Role::Owner))
        {
            return Ok(self);
        }
        Err(InvalidIssuer(
            "this could lock you out, because access.service_policies allows no owner's policy: \
             allow one first, or ask an unaffected owner to make the change"
                .to_owned(),
        ))
    }

    /// Returns whether a subject is blocked at any issuer with the URL of `issuer`.
    pub fn is_blocked(&self, issuer: &Issuer, subject: &str) -> bool {
        self.issuers.values().any(|other| {
            other.blocked.contains(subject) && other.settings.url == issuer.settings.url
        })
    }

    /// Adds or replaces an issuer, keeping its grants and blocks.
    ///
    /// # Errors
    /// The result is invalid, or the grants would pass to the users of another provider.
    pub fn with_issuer(mut self, name: &str, mut issuer: Issuer) -> Result<Self, InvalidIssuer> {
        if let Some(old) = self.issuers.remove(name) {
            let has_users =
                old.grants().next().is_some() || !old.limited.is_empty() || !old.blocked.is_empty();
            if has_users && old.settings.url != issuer.settings.url {
                return Err(InvalidIssuer(format!(
                    "the grants and blocks of the issuer {name} are for users of {}: \
                     delete it first, or choose another name",
                    old.settings.url
                )));
            }
            if issuer.settings.has_same_verification(&old.settings) {
                issuer.generation = old.generation;
                issuer.secret = old.secret;
            }
            issuer.groups = old.groups;
            issuer.limited = old.limited;
            issuer.subjects = old.subjects;
            issuer.blocked = old.blocked;
        }
        self.issuers.insert(name.to_owned(), issuer);
        self.check().map(|()| self)
    }

    /// Removes an issuer and its grants. Its blocks pass to another issuer with the same URL, if there is one.
    #[must_use]
    pub fn without_issuer(mut self, name: &str) -> Self {
        if let Some(old) = self.issuers.remove(name)
            && let Some(other) = self
                .issuers
                .values_mut()
                .find(|other| other.settings.url == old.settings.url)
        {
            other.blocked.extend(old.blocked);
        }
        self
    }

    /// Grants a role.
    ///
    /// # Errors
    /// The issuer is unknown, the grantee's name is invalid, or there are too many grants.
    pub fn with_grant(
        mut self,
        issuer: &str,
        grantee: Grantee<'_>,
        role: Role,
    ) -> Result<Self, InvalidIssuer> {
        let issuer = self.issuer_mut(issuer)?;
        let roles = issuer.roles_of(grantee).union(Roles::from(role));
        issuer.set_roles(grantee, roles);
        self.check().map(|()| self)
    }

    /// Revokes a role for some customers.
    #[must_use]
    pub fn without_limited_grant(
        mut self,
        issuer: &str,
        grantee: Grantee<'_>,
        role: Role,
        customers: &Customers,
    ) -> Self {
        if let Some(issuer) = self.issuers.get_mut(issuer) {
            issuer.revoke_limited(grantee, role, Some(customers));
        }
        self
    }

    /// Revokes a role, for the whole hub and for all customers.
    #[must_use]
    pub fn without_grant(mut self, issuer: &str, grantee: Grantee<'_>, role: Role) -> Self {
        if let Some(issuer) = self.issuers.get_mut(issuer) {
            issuer.revoke_limited(grantee, role, None);
            let roles = issuer.roles_of(grantee);
            issuer.set_roles(
                grantee,
                roles.iter().filter(|other| *other != role).collect(),
            );
        }
        self
    }

    /// Blocks a user.
    ///
    /// # Errors
    /// The issuer is unknown, the subject is invalid, or there are too many blocks.
    pub fn with_block(mut self, issuer: &str, subject: &str) -> Result<Self, InvalidIssuer> {
        self.issuer_mut(issuer)?.blocked.insert(subject.to_owned());
        self.check().map(|()| self)
    }

    /// Unblocks a user at all issuers with the URL of `issuer`.
    #[must_use]
    pub fn without_block(mut self, issuer: &str, subject: &str) -> Self {
        let url = self
            .issuers
            .get(issuer)
            .map(|issuer| issuer.settings.url.clone());
        for other in self.issuers.values_mut() {
            if url.as_ref() == Some(&other.settings.url) {
                other.blocked.remove(subject);
            }
        }
        self
    }

    pub(super) fn issuer_mut(&mut self, name: &str) -> Result<&mut Issuer, InvalidIssuer> {
        check_name(name)?;
        self.issuers
            .get_mut(name)
            .ok_or_else(|| InvalidIssuer(format!("there is no issuer named {name}")))
    }

    pub(crate) fn check(&self) -> Result<(), InvalidIssuer> {
        let grants = self.issuers.values().flat_map(Issuer::grants).count();
        let blocks = self.issuers.values().flat_map(Issuer::blocked).count();
        for (label, count, limit) in [
            ("issuers", self.issuers.len(), MAX_ISSUERS),
            ("grants", grants, MAX_ROLE_GRANTS),
            ("blocked users", blocks, MAX_BLOCKED_USERS),
        ] {
            if count > limit {
                return Err(InvalidIssuer(format!(
                    "a hub may have at most {limit} {label}"
                )));
            }
        }
        for (name, issuer) in &self.issuers {
            check_name(name)?;
            issuer.settings.validate()?;
            self.check_audience(name, issuer)?;
            for text in issuer
                .groups
                .keys()
                .chain(issuer.subjects.keys())
                .chain(&issuer.blocked)
            {
                check_text("a group or subject", text, MAX_CLAIM_BYTES)?;
            }
        }
        self.check_limited_grants()
    }

    fn check_audience(&self, name: &str, issuer: &Issuer) -> Result<(), InvalidIssuer> {
        let audience = &issuer.settings.audience;
        for (other_name, other) in &self.issuers {
            if other.settings.url != issuer.settings.url {
                continue;
            }
            if other.settings.client_id.as_ref() == Some(audience)
                && !issuer.settings.allows_id_tokens
            {
                return Err(InvalidIssuer(format!(
                    "the audience of {name} must differ from the client id of {other_name}, \
                     or ID tokens would grant access to the API; \
                     if the provider has no other audience, set --allow-id-tokens"
                )));
            }
            if other_name != name && other.settings.audience == *audience {
                return Err(InvalidIssuer(format!(
                    "the issuers {name} and {other_name} have the same url and audience"
                )));
            }
        }
        Ok(())
    }
}

impl Encode for UserDirectory {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.issuers.encode(encoder)
    }
}

impl<Context> Decode<Context> for UserDirectory {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Ok(Self {
            issuers: Decode::decode(decoder)?,
            known_users: KnownUsers::default(),
        })
    }
}

bincode::impl_borrow_decode!(UserDirectory);

fn check_name(name: &str) -> Result<(), InvalidIssuer> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if (1..=MAX_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(InvalidIssuer(format!(
        "an issuer's name has 1 to {MAX_NAME_BYTES} letters, digits, `-`, `.` or `_`"
    )))
}
