//! A row of a table of routes, and the macro that writes a table.
//!
//! ```text
//! PUT "/things/{id}" ManageHub => thing::put ["dryRun"]
//!     {extension, audit("put thing"), bounds(Buffered, Registry, Documents)},
//! ```
//!
//! The word after the path is the [`Action`] that the caller needs, or another kind of [`Access`].
//! The brackets list the parameters of the query; the braces list methods of [`Options`]. Every row needs `bounds`.

use actix_web::http::Method;
use futures::future::LocalBoxFuture;
use roost_model::throttle::OperationClass;
use roost_model::{Action, Actions, Permissions};

use crate::bounds::Bounds;
use crate::call::Call;
use crate::json::UnknownFields;
use crate::respond::HandlerResult;

/// One row of a table.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) template: &'static str,
    pub(crate) access: Access,
    /// The query parameters that the route accepts, besides `api-version`.
    pub(crate) query: &'static [&'static str],
    pub(crate) options: Options,
    pub(crate) handler: fn(Call) -> LocalBoxFuture<'static, HandlerResult>,
}

/// The options in a row's braces.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    is_extension: bool,
    audit: Option<&'static str>,
    audit_update: Option<&'static str>,
    bounds: Option<Bounds>,
    has_provisioning_errors: bool,
    is_direct_method: bool,
    is_served_at_standby: bool,
    other_right: Option<Permissions>,
    reach: Option<Reach>,
}

/// How a route limits its data for a caller whose role is limited to customers. A route without one refuses them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// It concerns only the devices in its path or in `device=`, which the guard checks.
    OwnDevice,
    /// Its handler passes [`Call::customers`] to the partitions.
    OwnDevices,
    /// It has no data of devices.
    AnyCustomer,
}

impl Options {
    pub(crate) const NONE: Options = Options {
        is_extension: false,
        audit: None,
        audit_update: None,
        bounds: None,
        has_provisioning_errors: false,
        is_direct_method: false,
        is_served_at_standby: false,
        other_right: None,
        reach: None,
    };

    /// Marks the route as a Roost extension, on which unknown query parameters and fields are refused.
    pub(crate) const fn extension(mut self) -> Self {
        self.is_extension = true;
        self
    }

    /// Makes every request write a line with this action to the audit log.
    pub(crate) const fn audit(mut self, action: &'static str) -> Self {
        self.audit = Some(action);
        self
    }

    /// Sets a different audit action for requests with `If-Match`.
    pub(crate) const fn audit_update(mut self, action: &'static str) -> Self {
        self.audit_update = Some(action);
        self
    }

    /// Declares the size limit, the rate class and the quota.
    pub(crate) const fn bounds(mut self, bounds: Bounds) -> Self {
        self.bounds = Some(bounds);
        self
    }

    /// Adds the provisioning service's error fields to the route's error responses.
    pub(crate) const fn provisioning_errors(mut self) -> Self {
        self.has_provisioning_errors = true;
        self
    }

    /// Marks the route as a direct method, whose errors some clients need in another form.
    pub(crate) const fn direct_method(mut self) -> Self {
        self.is_direct_method = true;
        self
    }

    /// Serves the route also at a site that is not the hub's primary. Operator routes need no such mark.
    pub(crate) const fn at_standby(mut self) -> Self {
        self.is_served_at_standby = true;
        self
    }

    /// Also admits a policy that has this right but not the route's action, as IoT Hub does. No role has a right.
    pub(crate) const fn or_right(mut self, right: Permissions) -> Self {
        self.other_right = Some(right);
        self
    }

    pub(crate) const fn own_device(mut self) -> Self {
        self.reach = Some(Reach::OwnDevice);
        self
    }

    pub(crate) const fn own_devices(mut self) -> Self {
        self.reach = Some(Reach::OwnDevices);
        self
    }

    pub(crate) const fn any_customer(mut self) -> Self {
        self.reach = Some(Reach::AnyCustomer);
        self
    }
}

impl Route {
    /// Returns whether the route is a Roost extension.
    pub(crate) fn is_extension(&self) -> bool {
        self.options.is_extension
    }

    /// Returns the name of the action, if the route is audited.
    pub(crate) fn audited_action(&self, is_update: bool) -> Option<&'static str> {
        let update = self.options.audit_update.filter(|_| is_update);
        update.or(self.options.audit)
    }

    pub(crate) fn class(&self) -> Option<OperationClass> {
        self.bounds()?.rate.class()
    }

    pub(crate) fn bounds(&self) -> Option<Bounds> {
        self.options.bounds
    }

    pub(crate) fn has_provisioning_errors(&self) -> bool {
        self.options.has_provisioning_errors
    }

    pub(crate) fn is_direct_method(&self) -> bool {
        self.options.is_direct_method
    }

    /// Returns whether a site that is not the hub's primary serves the route, instead of responding 503.
    pub(crate) fn is_served_at_standby(&self) -> bool {
        self.options.is_served_at_standby || self.access == Access::Operator
    }

    /// Returns the right that admits a policy without the route's action, if there is one.
    pub(crate) fn other_right(&self) -> Option<Permissions> {
        self.options.other_right
    }

    pub(crate) fn reach(&self) -> Option<Reach> {
        self.options.reach
    }

    /// Returns how the route treats unknown fields in the request body.
    pub(crate) fn unknown_fields(&self) -> UnknownFields {
        if self.is_extension() {
            UnknownFields::Refuse
        } else {
            UnknownFields::Ignore
        }
    }
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} ({:?})", self.method, self.template, self.access)
    }
}

/// The authorization that a route requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// A policy or user that may perform the action.
    Service(Action),
    /// A policy or user that may perform the action, or the device that owns the modules.
    Modules(Action),
    /// Any policy or user of the hub.
    Authenticated,
    /// Anyone in the hub's service networks, without a credential.
    Public,
    /// The cluster key. Until that key is created, the owner policy of the cluster's only hub is accepted.
    Operator,
    /// The device itself; the edge checks the credential at the identity's partition.
    Device,
    /// The `$edgeHub` of the IoT Edge gateway in the path. A policy's token is not accepted.
    Gateway,
    /// The token of an upload in the query, which the handler checks, or else a policy or user that may perform the
    /// action.
    File(Action),
    /// Anyone: the protocol inside the WebSocket carries the credential, or the handler checks a stream's token.
    Tunnel,
    /// A device that registers: the handler selects the hub by the id scope, and checks the credential.
    Registration,
    /// An EST client in the device networks of the hub that `Host` names. The handler checks any credential.
    Est,
}

impl Access {
    /// Returns the actions that the caller needs before the handler runs, or `None` if the credential is checked
    /// elsewhere.
    pub(crate) fn actions(self) -> Option<Actions> {
        match self {
            Access::Service(action) | Access::Modules(action) | Access::File(action) => {
                Some(action.into())
            }
            Access::Authenticated => Some(Actions::NONE),
            Access::Operator => Some(Actions::ALL),
            Access::Public
            | Access::Device
            | Access::Gateway
            | Access::Tunnel
            | Access::Registration
            | Access::Est => None,
        }
    }

    /// Returns whether the callers are devices, whose credentials are checked elsewhere.
    pub(crate) fn is_for_devices(self) -> bool {
        self.actions().is_none() && self != Access::Public
    }

    /// Returns whether a device may call with its own credential, for its own modules.
    pub(crate) fn is_for_module_owners(self) -> bool {
        matches!(self, Access::Modules(_))
    }

    /// Returns whether the route belongs to the blob API.
    pub(crate) fn is_for_files(self) -> bool {
        matches!(self, Access::File(_))
    }
}

/// The [`Access`] of a row. The name of an action stands for `Service` with that action.
macro_rules! access {
    (Authenticated) => {
        $crate::route::Access::Authenticated
    };
    (Public) => {
        $crate::route::Access::Public
    };
    (Operator) => {
        $crate::route::Access::Operator
    };
    (Device) => {
        $crate::route::Access::Device
    };
    (Gateway) => {
        $crate::route::Access::Gateway
    };
    (Tunnel) => {
        $crate::route::Access::Tunnel
    };
    (Est) => {
        $crate::route::Access::Est
    };
    (Registration) => {
        $crate::route::Access::Registration
    };
    ($action:ident) => {
        $crate::route::Access::Service(roost_model::Action::$action)
    };
    ($kind:ident $action:ident) => {
        $crate::route::Access::$kind(roost_model::Action::$action)
    };
}

/// The argument of an option: a string, a right, or the three parts of [`Bounds`].
macro_rules! argument {
    ($text:literal) => {
        $text
    };
    ($right:ident) => {
        roost_model::Permissions::$right
    };
    ($size:ident, $rate:ident, $quota:ident) => {
        $crate::bounds::Bounds {
            size: $crate::bounds::Size::$size,
            rate: $crate::bounds::Rate::$rate,
            quota: $crate::bounds::Quota::$quota,
        }
    };
}

/// Defines the table `ROUTES`, and `Operations`, its part of the OpenAPI document.
macro_rules! routes {
    ($($method:ident $template:literal $access:ident $(($action:ident))? => $resource:ident::$handler:ident
        $([$($query:literal)*])? $({$($option:ident $(($($value:tt),+))?),*})?,)*) => {
        pub(crate) static ROUTES: &[$crate::route::Route] = &[$($crate::route::Route {
            method: actix_web::http::Method::$method,
            template: $template,
            access: $crate::route::row::access!($access $($action)?),
            query: &[$($($query),*)?],
            options: $crate::route::row::Options::NONE $($(.$option($($crate::route::row::argument!($($value),+))?))*)?,
            handler: |call| Box::pin($resource::$handler(call)),
        },)*];

        #[cfg(test)]
        #[derive(utoipa::OpenApi)]
        #[openapi(paths($($resource::$handler),*))]
        pub(crate) struct Operations;
    };
}

pub(super) use {access, argument, routes};
