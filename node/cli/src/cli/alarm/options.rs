//! The options of a rule that the hub keeps if a request omits them.

use clap::Args;
use roost_admin::alarm::{AlarmRule, AlarmRuleRequest};

#[derive(Debug, Args)]
pub(super) struct RuleOptions {
    /// With --silent-for: the field that must not stop, such as '$body.temperature'
    #[arg(long)]
    field: Option<String>,
    /// Give each sensor its own alarm, by this part of a message, such as '$body.id' or mqtt-topic
    #[arg(long, value_name = "EXPRESSION")]
    per: Option<String>,
    /// The sensor's own time, by which --for is measured, such as '$body.time'
    #[arg(long, value_name = "EXPRESSION")]
    time_from: Option<String>,
    /// Test each item that field() selects, which is the default; --every-item=false needs a field with one item
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    every_item: Option<bool>,
    /// Clear an alarm once no message has met --when for this long
    #[arg(long, value_name = "DURATION")]
    clear_after: Option<String>,
    /// Keep an alarm open for at least this long
    #[arg(long, value_name = "DURATION")]
    keep_for: Option<String>,
}

impl RuleOptions {
    /// Returns a request that has only these options.
    pub(super) fn request(&self) -> AlarmRuleRequest {
        AlarmRuleRequest {
            field: self.field.clone(),
            per: self.per.clone(),
            time_from: self.time_from.clone(),
            every_item: self.every_item,
            clear_after: self.clear_after.clone(),
            keep_for: self.keep_for.clone(),
            ..AlarmRuleRequest::default()
        }
    }
}

/// Makes `request` remove the options of `stored` that it omits.
pub(super) fn remove_omitted(request: &mut AlarmRuleRequest, stored: &AlarmRule) {
    for (new, old) in [
        (&mut request.field, &stored.field),
        (&mut request.per, &stored.per),
        (&mut request.time_from, &stored.time_from),
        (&mut request.clear_after, &stored.clear_after),
        (&mut request.keep_for, &stored.keep_for),
    ] {
        if old.is_some() {
            new.get_or_insert_default();
        }
    }
}
