//! Asks for confirmation on a terminal before a command destroys something.

use std::fmt::Display;
use std::io::{self, IsTerminal as _};

use anyhow::ensure;
use clap::Args;
use roost::output::one_line;

use super::input::confirm_name;
use crate::service::ServiceClient;

/// The maximum number of names in a question.
const MAX_NAMES: usize = 5;

/// The option `--yes` of a command that asks on a terminal, and proceeds without asking in a script.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Confirm {
    /// Do not ask for confirmation on a terminal
    #[arg(long)]
    yes: bool,
}

impl Confirm {
    /// Returns `true` if [`Self::ask`] would prompt: `--yes` is absent, and standard input and standard error are terminals.
    pub(crate) fn is_interactive(self) -> bool {
        !self.yes && !cfg!(test) && io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Returns `true` if nobody confirms: `--yes` is absent, and there is no terminal to ask on.
    pub(crate) fn is_unattended(self) -> bool {
        !self.yes && !self.is_interactive()
    }

    /// Asks whether to delete the items of this `kind` with these `names` from the client's hub.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub(crate) fn ask_to_delete(
        self,
        client: &ServiceClient,
        kind: &str,
        names: &[impl Display],
    ) -> anyhow::Result<()> {
        let listed =
            Vec::from_iter(names.iter().take(MAX_NAMES).map(ToString::to_string)).join(", ");
        let items = match names.len() {
            1 => format!("the {kind} {listed}"),
            count @ ..=MAX_NAMES => format!("{count} {kind}s ({listed})"),
            count => format!("{count} {kind}s ({listed}, …)"),
        };
        self.ask(&format!(
            "Delete {} from {}?",
            one_line(&items),
            client.host()
        ))
    }

    /// Prints `warning` and asks for `name`. Unlike [`Self::ask`], a script must confirm too, with `--yes`.
    ///
    /// # Errors
    /// The answer is not `name`, or standard input has ended.
    pub(crate) fn ask_for_name(self, name: &str, warning: &str) -> anyhow::Result<()> {
        if self.yes {
            return Ok(());
        }
        confirm_name(name, warning, "--yes")
    }

    /// Asks `question`, which ends with a question mark. Prints nothing and succeeds unless [interactive](Self::is_interactive).
    ///
    /// # Errors
    /// The answer is neither `y` nor `yes`, or standard input has ended.
    pub(crate) fn ask(self, question: &str) -> anyhow::Result<()> {
        if !self.is_interactive() {
            return Ok(());
        }
        eprint!("{question} [y/N] ");
        let mut answer = String::new();
        if io::stdin().read_line(&mut answer)? == 0 {
            eprintln!();
        }
        ensure!(
            matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"),
            "not confirmed; nothing has changed. --yes skips the question"
        );
        Ok(())
    }
}
