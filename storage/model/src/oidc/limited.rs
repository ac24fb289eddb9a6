//! Grants that are limited to the devices of some [customers](crate::customer).

use super::directory::UserDirectory;
use super::issuer::{Grantee, Issuer, LimitedGrant};
use super::{InvalidIssuer, check_text};
use crate::customer::{CustomerRights, Customers, check_limited_role};
use crate::limits::{MAX_CLAIM_BYTES, MAX_LIMITED_GRANT_BYTES, MAX_LIMITED_GRANTS};
use crate::role::Role;
use crate::user::User;

impl LimitedGrant {
    fn grantee(&self) -> Grantee<'_> {
        match self.is_group {
            true => Grantee::Group(&self.name),
            false => Grantee::Subject(&self.name),
        }
    }

    fn is(&self, grantee: Grantee<'_>, role: Role) -> bool {
        self.grantee() == grantee && self.role == role
    }
}

impl Issuer {
    pub fn limited_grants(&self) -> impl Iterator<Item = (Grantee<'_>, Role, &Customers)> {
        self.limited
            .0
            .iter()
            .map(|it| (it.grantee(), it.role, &it.customers))
    }

    /// Returns the customers for which a role is granted directly to `grantee`.
    pub fn customers_of(&self, grantee: Grantee<'_>, role: Role) -> Option<&Customers> {
        Some(
            &self
                .limited
                .0
                .iter()
                .find(|it| it.is(grantee, role))?
                .customers,
        )
    }

    /// Revokes a limited role for some customers, or for all.
    pub(super) fn revoke_limited(
        &mut self,
        grantee: Grantee<'_>,
        role: Role,
        customers: Option<&Customers>,
    ) {
        self.limited.0.retain_mut(|grant| {
            if !grant.is(grantee, role) {
                return true;
            }
            let rest = customers.and_then(|it| grant.customers.without(it));
            rest.map(|rest| grant.customers = rest).is_some()
        });
    }
}

impl UserDirectory {
    /// Returns the limited roles of a user, which are none if the user is [refused](Self::roles).
    pub fn customer_rights(&self, user: &User) -> CustomerRights {
        let mut rights = CustomerRights::default();
        let issuer = self.issuers.get(&user.issuer);
        if let Some(issuer) = issuer.filter(|it| !it.limited.is_empty() && self.roles(user).is_ok())
        {
            let subjects = self
                .known_users()
                .subjects_of(&issuer.settings.url, &user.subject);
            for grant in &issuer.limited.0 {
                let applies = match grant.grantee() {
                    Grantee::Group(_) => user.groups.contains(&grant.name),
                    Grantee::Subject(name) => subjects.contains(&name),
                };
                if applies {
                    rights.add(grant.role.into(), &grant.customers);
                }
            }
        }
        rights
    }

    /// Grants a role for these customers, in addition to those that it has.
    ///
    /// # Errors
    /// The issuer is unknown, the role cannot be limited, or a limit is exceeded.
    pub fn with_limited_grant(
        mut self,
        issuer: &str,
        grantee: Grantee<'_>,
        role: Role,
        customers: Customers,
    ) -> Result<Self, InvalidIssuer> {
        let grants = &mut self.issuer_mut(issuer)?.limited.0;
        let (Grantee::Group(name) | Grantee::Subject(name)) = grantee;
        match grants.iter_mut().find(|it| it.is(grantee, role)) {
            Some(grant) => grant.customers.extend(customers),
            None => grants.push(LimitedGrant {
                is_group: matches!(grantee, Grantee::Group(_)),
                name: name.to_owned(),
                role,
                customers,
            }),
        }
        self.check().map(|()| self)
    }

    pub(super) fn check_limited_grants(&self) -> Result<(), InvalidIssuer> {
        let (mut count, mut bytes) = (0, 0);
        for grant in self.issuers.values().flat_map(|it| &it.limited.0) {
            check_text("a group or subject", &grant.name, MAX_CLAIM_BYTES)?;
            check_limited_role(grant.role)
                .and(grant.customers.check())
                .map_err(InvalidIssuer)?;
            count += 1;
            bytes += grant.name.len() + grant.customers.iter().map(str::len).sum::<usize>();
        }
        if count > MAX_LIMITED_GRANTS || bytes > MAX_LIMITED_GRANT_BYTES {
            return Err(InvalidIssuer(format!(
                "a hub may have at most {MAX_LIMITED_GRANTS} grants that are limited to customers, with {} KiB of names",
                MAX_LIMITED_GRANT_BYTES / 1024
            )));
        }
        Ok(())
    }
}
