//! An internal environment variable that makes `phalanx up` exit after a given setup step. `phalanx fleet join` sets it when it runs
//! `phalanx up` for each cluster.

/// The internal environment variable that makes `phalanx up` exit after the setup step that it names. See [`Until`] for the steps.
pub(in crate::command) const VARIABLE: &str = "_PHALANX_UP_UNTIL";

/// The result of `phalanx up` for [`Until::Number`].
#[derive(serde::Serialize, serde::Deserialize)]
pub(in crate::command) struct Terms {
    pub(in crate::command) configuration: String,
    pub(in crate::command) verification_code: String,
}

/// The last setup step that `phalanx up` performs before it exits. Only set by `phalanx fleet join`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// Stop `phalanx up` after it reports the cluster's settings and the verification code, which the operators compare to check that they
    /// all approve the same change. If the operator has already confirmed the code in an earlier run, it reports nothing.
    Number,
    /// Run the key ceremony, but do not start the node.
    Keys,
}

impl Until {
    pub(crate) fn given() -> Option<Until> {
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
