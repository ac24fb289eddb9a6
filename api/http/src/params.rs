//! The parameters in a request's path.

/// Decoded path parameters, by the name between the braces of the template.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Params(pub(crate) Vec<(&'static str, String)>);

impl Params {
    /// Returns a parameter's value. If the template lacks it, returns an empty string, which is never a valid id.
    pub(crate) fn get(&self, name: &str) -> &str {
        let found = self.0.iter().find(|(given, _)| *given == name);
        found.map_or("", |(_, value)| value.as_str())
    }

    /// Returns all values, joined with slashes.
    pub(crate) fn joined(&self) -> String {
        let values: Vec<_> = self.0.iter().map(|(_, value)| value.as_str()).collect();
        values.join("/")
    }
}
