//! All settings of a hub as one JSON object: its configuration, and the sections stored as separate documents.

pub(crate) mod configuration;

use std::marker::PhantomData;

use easy_ext::ext;
use futures::future::BoxFuture;
use roost_actors::{HubClient, HubError, check_precondition};
use roost_model::document::{
    AccessSettings, AlarmSettings, BackupSettings, DiskSettings, FileStoreSettings,
    HistorySettings, JobSettings, KafkaSettings, MqttLimits, MqttSettings, SettingsSection,
    ThrottleSettings, TunnelSettings,
};
use roost_model::{ETag, ErrorCode, InvalidConfiguration, Level, Precondition};
use serde::Serialize;
use serde_json::{Map, Value};

use self::configuration::ConfigurationExt as _;
use crate::error::invalid;

const LEAST_PRIVILEGE: &str = "least_privilege";

/// The sections that are stored as separate documents.
const SECTIONS: &[&dyn Section] = &[
    &SectionOf::<TunnelSettings>(PhantomData),
    &SectionOf::<JobSettings>(PhantomData),
    &SectionOf::<HistorySettings>(PhantomData),
    &SectionOf::<FileStoreSettings>(PhantomData),
    &SectionOf::<MqttSettings>(PhantomData),
    &SectionOf::<MqttLimits>(PhantomData),
    &SectionOf::<ThrottleSettings>(PhantomData),
    &SectionOf::<AccessSettings>(PhantomData),
    &SectionOf::<AlarmSettings>(PhantomData),
    &SectionOf::<BackupSettings>(PhantomData),
    &SectionOf::<DiskSettings>(PhantomData),
    &SectionOf::<KafkaSettings>(PhantomData),
];

/// A type-erased [`SettingsSection`].
trait Section: Sync {
    fn name(&self) -> &'static str;

    /// Returns the section's values and version. The version is `None` until the first change.
    fn read(&self, hub: &HubClient) -> Result<(Value, Option<ETag>), HubError>;

    /// Returns the changes needed to bring the section within the hub's ceilings.
    fn changes_to_fit_ceilings(&self, hub: &HubClient) -> Result<Map<String, Value>, HubError>;

    /// Validates `changes` and returns the changed values, or `None` if they have no effect.
    fn check(&self, hub: &HubClient, changes: &Value) -> Result<Option<Value>, HubError>;

    fn write<'a>(
        &self,
        hub: &'a HubClient,
        changes: &'a Value,
    ) -> BoxFuture<'a, Result<(), HubError>>;
}

struct SectionOf<S>(PhantomData<S>);

impl<S: SettingsSection> Section for SectionOf<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn read(&self, hub: &HubClient) -> Result<(Value, Option<ETag>), HubError> {
        let version = hub.document::<S>("")?.map(|(_, version)| version);
        Ok((to_json(&hub.section::<S>()?)?, version))
    }

    fn changes_to_fit_ceilings(&self, hub: &HubClient) -> Result<Map<String, Value>, HubError> {
        if hub.level() < S::KIND.level() {
            return Ok(Map::new());
        }
        let section = hub.context.uncapped_section::<S>()?;
        let excess = hub.ceilings()?.excess_of(&section).into_iter();
        Ok(excess
            .map(|(key, ceiling)| (key[S::NAME.len() + 1..].to_owned(), ceiling))
            .collect())
    }

    fn check(&self, hub: &HubClient, changes: &Value) -> Result<Option<Value>, HubError> {
        let before = hub.section::<S>()?;
        let after = before.changed(changes).map_err(invalid)?;
        let is_changed = after != before;
        if let Some((key, ceiling)) = hub
            .ceilings()?
            .excess_of(&after)
            .pop()
            .filter(|_| is_changed)
        {
            let problem = format!(
                "must be at most {ceiling}, the ceiling that the cluster's operator has set"
            );
            return Err(invalid(InvalidConfiguration::Setting { key, problem }));
        }
        if is_changed {
            hub.require_level(S::KIND.level(), &format!("the settings {}.*", S::NAME))?;
        }
        is_changed.then(|| to_json(&after)).transpose()
    }

    fn write<'a>(
        &self,
        hub: &'a HubClient,
        changes: &'a Value,
    ) -> BoxFuture<'a, Result<(), HubError>> {
        // Keep the document even if it equals the defaults, so that the settings' version never decreases.
        let change = move |_: Option<S>| -> Result<Option<S>, HubError> {
            let after = hub.section::<S>()?.changed(changes);
            after.map(Some).map_err(invalid)
        };
        Box::pin(async move {
            let updated = hub.update_document("", Precondition::None, change);
            updated.await.map(drop)
        })
    }
}

/// The hub's settings as one JSON object.
#[ext(SettingsExt)]
pub impl HubClient {
    /// All settings, and the version of the part that was changed last.
    ///
    /// # Errors
    /// As [`HubClient::configuration`] and [`HubClient::section`].
    fn settings(&self) -> Result<(Value, ETag), HubError> {
        let (configuration, mut version) = self.configuration()?;
        let mut settings = to_json(&configuration)?;
        for section in SECTIONS {
            let (values, changed) = section.read(self)?;
            for (name, value) in values.as_object().into_iter().flatten() {
                settings[section.name()][name] = value.clone();
            }
            version = changed.filter(|at| at.0 > version.0).unwrap_or(version);
        }
        settings[AccessSettings::NAME][LEAST_PRIVILEGE] = self.is_least_privilege().into();
        Ok((settings, version))
    }

    /// Returns the configuration and the changed sections as they would be after `changes`.
    ///
    /// # Errors
    /// 400004 for an invalid change, 409000 for a section that not all nodes support yet.
    fn preview_settings(&self, mut changes: Map<String, Value>) -> Result<Value, HubError> {
        let mut sections = Vec::new();
        for (index, section) in SECTIONS.iter().enumerate() {
            if let Some(changes) = split_off_section(self, index, &mut changes)? {
                sections.extend(
                    section
                        .check(self, &changes)?
                        .map(|it| (section.name(), it)),
                );
            }
        }
        let mut settings = to_json(&self.configuration()?.0.changed(&changes).map_err(invalid)?)?;
        for (section, values) in sections {
            for (name, value) in values.as_object().into_iter().flatten() {
                settings[section][name] = value.clone();
            }
        }
        Ok(settings)
    }

    /// Changes settings of any section. All changes are checked before the first is stored.
    ///
    /// # Errors
    /// As [`configure`](crate::prelude::ConfigurationExt::configure); 409000 for a section that not all nodes support
    /// yet. After 503001, a part of the changes may be stored.
    async fn change_settings(
        &self,
        mut changes: Map<String, Value>,
        precondition: Precondition,
    ) -> Result<(Value, ETag), HubError> {
        let access = changes.get(AccessSettings::NAME);
        if self.level() >= Level::V0_8 && access.is_some_and(|it| it[LEAST_PRIVILEGE] == false) {
            return Err(invalid(InvalidConfiguration::Setting {
                key: format!("{}.{LEAST_PRIVILEGE}", AccessSettings::NAME),
                problem: "is always true since release 0.8: give the policy the permission that it lacks instead".to_owned(),
            }));
        }
        let (_, read) = self.configuration()?;
        check_precondition(precondition, Some(self.settings()?.1), "the configuration")?;
        let precondition = match precondition {
            Precondition::Matches(_) => Precondition::Matches(read),
            other => other,
        };
        let mut checked = Vec::new();
        for (index, section) in SECTIONS.iter().enumerate() {
            if let Some(changes) = split_off_section(self, index, &mut changes)? {
                checked.push((section, section.check(self, &changes)?.is_some(), changes));
            }
        }
        self.configure(&changes, precondition).await?;
        for (section, is_changed, changes) in &checked {
            // A default that is derived from `limits` may have changed just now.
            if *is_changed || section.check(self, changes).is_ok_and(|it| it.is_some()) {
                section.write(self, changes).await?;
            }
        }
        self.settings()
    }
}

/// Lowers the values in all sections that exceed the hub's ceilings.
pub(super) async fn lower_sections(hub: &HubClient) -> Result<(), HubError> {
    for section in SECTIONS {
        let changes = section.changes_to_fit_ceilings(hub)?;
        if !changes.is_empty() {
            section.write(hub, &changes.into()).await?;
        }
    }
    Ok(())
}

/// Removes and returns the changes for `SECTIONS[index]`. If several documents share a section name, the last one
/// gets the unknown settings, and refuses them.
fn split_off_section(
    hub: &HubClient,
    index: usize,
    changes: &mut Map<String, Value>,
) -> Result<Option<Value>, HubError> {
    let name = SECTIONS[index].name();
    if SECTIONS[index + 1..]
        .iter()
        .all(|later| later.name() != name)
    {
        return Ok(changes.remove(name));
    }
    let Some(Value::Object(fields)) = changes.get_mut(name) else {
        return Ok(None);
    };
    let (values, _) = SECTIONS[index].read(hub)?;
    let names = values.as_object().into_iter().flat_map(Map::keys);
    let section_changes = names.filter_map(|name| fields.remove_entry(name.as_str()));
    Ok(Some(Value::Object(section_changes.collect())))
}

fn to_json(settings: &impl Serialize) -> Result<Value, HubError> {
    serde_json::to_value(settings)
        .map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
}
