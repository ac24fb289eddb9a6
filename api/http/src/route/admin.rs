//! The routes of the cluster and of its hubs, which the operator calls.

mod address;
mod cluster;
mod damaged_events;
mod drain;
mod healing;
mod hub_move;
mod hub_recovery;
mod hub_share;
mod hubs;
mod standby;
mod standby_copy;
mod upgrade;

use super::row::routes;

routes! {
    GET    "/admin/cluster"                            Operator       => cluster::status
        ["hub"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/cluster/partitions/{p}/checksums"   Operator       => cluster::compare
        ["hub"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/cluster/nodes"                      Operator       => cluster::join
        {extension, audit("join node"), bounds(Buffered, Unthrottled, Cluster)},
    DELETE "/admin/cluster/nodes/{id}"                 Operator       => cluster::remove
        {extension, audit("remove node"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/cluster/nodes/{id}/drain"           Operator       => drain::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/cluster/nodes/{id}/drain"           Operator       => drain::put
        {extension, audit("drain node"), bounds(Buffered, Unthrottled, NoGrowth)},
    DELETE "/admin/cluster/nodes/{id}/drain"           Operator       => drain::delete
        {extension, audit("resume node"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/cluster/upgrade"                    Operator       => upgrade::changes
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/cluster/upgrade"                    Operator       => upgrade::finish
        {extension, audit("finish upgrade"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/cluster/key"                        Operator       => cluster::replace_key
        {extension, audit("replace cluster key"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/cluster/healing"                    Operator       => healing::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/cluster/healing"                    Operator       => healing::put
        {extension, audit("change self-healing"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/cluster/damaged-events"             Operator       => damaged_events::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/cluster/damaged-events/skip"        Operator       => damaged_events::skip
        {extension, audit("skip damaged events"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/hubs"                               Operator       => hubs::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/hubs"                               Operator       => hubs::create
        {extension, audit("create hub"), bounds(Buffered, Unthrottled, Cluster)},
    DELETE "/admin/hubs/{name}"                        Operator       => hubs::delete
        {extension, audit("delete hub"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/restore"                            Operator       => hub_recovery::restore
        ["name" "nodes" "homes" "addresses" "pauseRoutes"]
        {extension, audit("restore hub"), bounds(Streamed, Unthrottled, Cluster)},
    GET    "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::plan_rescue
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::rescue
        {extension, audit("rescue hub"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/hubs/{name}/ceilings"               Operator       => hub_share::get_ceilings
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PATCH  "/admin/hubs/{name}/ceilings"               Operator       => hub_share::set_ceilings
        {extension, audit("change ceilings"), bounds(Buffered, Unthrottled, NoGrowth)},
    DELETE "/admin/hubs/{name}/aliases/{alias}"        Operator       => hub_share::remove_alias
        {extension, audit("remove alias"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/hubs/{name}/move"                   Operator       => hub_move::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/hubs/{name}/move"                   Operator       => hub_move::begin
        {extension, audit("move hub"), bounds(Buffered, Unthrottled, NoGrowth)},
    DELETE "/admin/hubs/{name}/move"                   Operator       => hub_move::abort
        {extension, audit("abort move"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/hubs/{name}/standby"                Operator       => standby::get
        ["endpoints"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/hubs/{name}/standby"                Operator       => standby_copy::put
        ["discard" "discardUnrelated" "dryRun" "step" "parallel"]
        {extension, audit("create standby"), bounds(Streamed, Unthrottled, Cluster)},
    PATCH  "/admin/hubs/{name}/standby"                Operator       => standby::patch
        {extension, audit("change other site"), bounds(Buffered, Unthrottled, NoGrowth)},
    DELETE "/admin/hubs/{name}/standby"                Operator       => standby::delete
        {extension, audit("remove standby"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/hubs/{name}/standby/promote"        Operator       => standby::promote
        {extension, audit("promote site"), bounds(Buffered, Unthrottled, NoGrowth)},
    PUT    "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::add
        {extension, audit("add address"), bounds(Buffered, Unthrottled, Cluster)},
    DELETE "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::remove
        {extension, audit("remove address"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/hubs/{name}/addresses/{ip}/move"    Operator       => address::relocate
        {extension, audit("move address"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/addresses"                          Operator       => address::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/addresses/spread"                   Operator       => address::spread
        {extension, audit("spread addresses"), bounds(Buffered, Unthrottled, NoGrowth)},
}
