//! What a command does with the node's settings.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Sets the node up if necessary, and starts it. By default, the node listens for peers and signs with its own keystores.
    Up,
    /// Starts the node with Charon's defaults, which leave signing to a validator client.
    Run,
    /// Resolves the settings as the next start would.
    ConfigCheck,
    /// Examines the node as it was last started.
    Check,
    /// Takes only some of the node's settings, or none.
    Other,
}

impl Settings {
    pub(super) fn role(&self) -> Role {
        match self.command.as_str() {
            "up" => Role::Up,
            "run" => Role::Run,
            "config check" => Role::ConfigCheck,
            "check" => Role::Check,
            _ => Role::Other,
        }
    }

    pub(super) fn starts_node(&self) -> bool {
        matches!(self.role(), Role::Up | Role::Run | Role::ConfigCheck)
    }

    /// Whether the command takes all the flags of `phalanx run`.
    pub(super) fn describes_node(&self) -> bool {
        self.role() != Role::Other
    }

    /// Whether the command works on a node's directory. The `--lock-file` of `restore` is a share bundle's lock, and has no variable.
    pub(super) fn has_directory(&self) -> bool {
        self.flag("lock-file").is_some_and(|flag| flag.get_env().is_some())
    }
}
