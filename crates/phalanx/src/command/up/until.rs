//! Lets `phalanx fleet join` stop a joining operator's `phalanx up` early, through an internal environment variable.

/// The environment variable that selects an [`Until`] value.
pub(in crate::command) const VARIABLE: &str = "_PHALANX_UP_UNTIL";

/// The marker in the output of `phalanx up` that separates the cluster parameters from the verification code.
pub(in crate::command) const NUMBER: &str = "\nnumber: ";

/// The setup step after which `phalanx up` exits when `phalanx fleet join` runs it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::command) enum Until {
    /// Print the cluster parameters and the verification code, unless the operator has already confirmed them.
    Number,
    /// Run the key ceremony, but do not start the node.
    Keys,
}

impl Until {
    pub(super) fn given() -> Option<Until> {
        let word = std::env::var(VARIABLE).ok()?;
        [Until::Number, Until::Keys].into_iter().find(|until| until.word() == word)
    }

    pub(in crate::command) fn word(self) -> &'static str {
        match self {
            Until::Number => "number",
            Until::Keys => "keys",
        }
    }
}
