//! Checks that only the listed files can do what the types alone cannot forbid.

use std::collections::BTreeSet;
use std::path::Path;

use crate::sources::{is_test, sources};
use crate::{name, packages, read};

/// Names that only some files of the program may use. Tests may use all.
struct Rule {
    deed: &'static str,
    names: &'static [&'static str],
    /// Paths that start with a crate's name, each with its reason. One that ends with a slash stands for all below it.
    places: &'static [(&'static str, &'static str)],
}

const RULES: &[Rule] = &[SECRETS, KEYRINGS, CONSENT, SIBLINGS];

/// The type of a secret key, and all that hands one out or lets one be decrypted without naming that type.
const SECRETS: Rule = Rule {
    deed: "handles a secret key",
    names: &[
        "SecretKey",
        "SecretShare",
        "LoadedKeystore",
        "Keystore",
        "load_directory",
        "load_directory_with",
        "load_wanted",
        "with_passwords",
        "secret_shares",
        "CeremonyJournal",
        "CeremonyResult",
        "RunningCluster",
        "NewCluster",
        "Seed",
        "seal_for",
        "new_recovery_key",
        "ShareExport",
        "combine_exports",
    ],
    places: &[
        ("custody/src/", "holds the key shares"),
        ("bls/src/", "the arithmetic"),
        ("dkg/src/", "the ceremony's mathematics"),
        ("threshold-xmss/src/", "the mathematics of post-quantum keys"),
        // Commands whose purpose is to handle keys.
        ("cluster/src/lib.rs", "exports what `create cluster` makes"),
        ("cluster/src/create.rs", "`create cluster` splits whole keys"),
        ("cluster/src/create/options.rs", "`create cluster`"),
        ("phalanx/src/command/create_cluster.rs", "`create cluster`"),
        ("phalanx/src/command/create_cluster/split.rs", "`create cluster`"),
        ("phalanx/src/command/combine.rs", "`combine` puts whole keys together"),
        ("phalanx/src/command/keys.rs", "`keys` copies keystores"),
        ("phalanx/src/command/keys/export.rs", "`keys export` hands over the shares of removed validators"),
        ("setup/src/keymanager.rs", "the upload to a validator client"),
        ("setup/src/backup/keystores.rs", "a backup has the keystores with their passwords"),
        (
            "setup/src/backup/share_bundle.rs",
            "a backup gets a recovery secret, and share bundles are sealed for it",
        ),
        ("store/src/directory.rs", "writes the directories of these commands"),
        // No validator's real key.
        ("cluster/src/k1.rs", "the node's identity key"),
        ("net/src/peer_map.rs", "the node's identity key"),
        ("mockchain/src/keys.rs", "the public test keys"),
        ("mockchain/src/builders.rs", "builders with public test keys"),
        ("devnet/src/", "test networks"),
        ("sim/src/", "the simulator"),
    ],
};

/// The rule that restricts direct use of keyrings. A running node signs only through its custody handle, which checks the ledger itself.
const KEYRINGS: Rule = Rule {
    deed: "can sign without the handle of `custody`",
    names: &["Keyring", "keyrings"],
    places: &[
        ("custody/src/", "defines it"),
        ("signer/src/share_signer.rs", "signs for commands, with the operator's consent"),
        ("devnet/src/", "the validator client of a test network"),
    ],
};

const CONSENT: Rule = Rule {
    deed: "speaks for the operator",
    names: &["given_by_operator"],
    places: &[
        ("custody/src/consent.rs", "defines it"),
        ("phalanx/src/command/exit/sign.rs", "`exit sign`"),
        ("phalanx/src/command/fee_recipient/sign.rs", "`fee-recipient sign`"),
        ("phalanx/src/command/deposit/sign.rs", "`deposit sign`"),
        ("phalanx/src/command/changes/review.rs", "`suggest` and `approve`"),
        ("devnet/src/vc/", "the validator client of a test network"),
    ],
};

/// A path that is derived from another one misses its file when the ledger lies apart from the lock.
const SIBLINGS: Rule = Rule {
    deed: "derives a path from another one instead of asking `store::DataDirectory`",
    names: &["with_file_name"],
    places: &[
        ("store/src/", "owns the data directory"),
        ("custody/src/keystore/layout.rs", "the directories of validator clients"),
        ("custody/src/durable.rs", "the temporary file beside the one that is replaced"),
        ("telemetry/src/logging.rs", "the log's file"),
        ("setup/src/backup/collect.rs", "the numbered deposit files"),
        ("setup/src/joining/invitee.rs", "the directory of a set-up"),
        ("phalanx/src/arguments/", "finds the data directory"),
        ("phalanx/src/settings/", "finds the data directory"),
        ("phalanx/src/command/backup.rs", "the backup's file"),
        ("phalanx/src/command/combine.rs", "the history lies beside the output directory"),
        ("phalanx/src/command/edit.rs", "its journal lies beside the node's key"),
    ],
};

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    let mut files: Vec<(String, String)> = Vec::new();
    for package in packages(root) {
        for file in sources(&package.join("src")) {
            let below = file.strip_prefix(&package).expect("a source file lies in its crate");
            files.push((format!("{}/{}", name(&package), below.display()), read(&file)));
        }
    }
    complaints.extend(RULES.iter().flat_map(|rule| rule.complaints(&files)));
}

impl Rule {
    /// The files that break the rule, and the places that need not be listed any more.
    fn complaints(&self, files: &[(String, String)]) -> Vec<String> {
        let (mut complaints, mut needed) = (Vec::new(), BTreeSet::new());
        for (path, text) in files.iter().filter(|(path, _)| !is_test(path)) {
            let Some(name) = words(text).find(|word| self.names.contains(word)) else { continue };
            let covers = |place: &str| path == place || (place.ends_with('/') && path.starts_with(place));
            match self.places.iter().find(|(place, _)| covers(place)) {
                Some((place, _)) => _ = needed.insert(place),
                None => complaints.push(format!(
                    "{path} {} (`{name}`), which only the places in xtask/src/keys.rs may",
                    self.deed
                )),
            }
        }
        let outdated = self.places.iter().filter(|(place, _)| !needed.contains(place));
        complaints.extend(outdated.map(|(place, reason)| {
            format!("{place} ({reason}) no longer {}: remove it from xtask/src/keys.rs", self.deed)
        }));
        complaints
    }
}

/// The words of a file, without its comment lines and its module of tests.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_tests = false;
    let code = text.lines().filter(move |line| {
        is_in_tests = *line == "mod tests {" || (is_in_tests && *line != "}");
        !is_in_tests && !line.trim_start().starts_with("//")
    });
    code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: Rule = Rule {
        deed: "holds a key",
        names: &["Key"],
        places: &[("a/src/", "its home"), ("b/src/one.rs", "an exception")],
    };

    fn complaints(path: &str, text: &str) -> Vec<String> {
        let files = [("a/src/deep/keys.rs", "struct Key;"), ("b/src/one.rs", "use a::Key;"), (path, text)];
        RULE.complaints(&files.map(|(path, text)| (path.to_owned(), text.to_owned())))
    }

    #[test]
    fn a_name_outside_its_places_is_refused() {
        for text in ["use a::{Key as Other};", "#[cfg(test)]\nmod tests {\n}\nfn late(_: a::Key) {}"] {
            let expected = "b/src/two.rs holds a key (`Key`), which only the places in xtask/src/keys.rs may";
            assert_eq!(complaints("b/src/two.rs", text), [expected]);
        }
    }

    #[test]
    fn comments_tests_and_longer_names_are_free() {
        for (path, text) in [
            ("b/src/two.rs", "/// No Key.\nstruct PublicKey;"),
            ("b/src/two.rs", "#[cfg(test)]\nmod tests {\n    use a::Key;\n}"),
            ("b/src/two/tests/more.rs", "use a::Key;"),
        ] {
            assert_eq!(complaints(path, text), [""; 0], "{text}");
        }
    }

    #[test]
    fn an_exception_that_is_not_needed_is_refused() {
        let complaints = RULE.complaints(&[("a/src/lib.rs".to_owned(), "struct Key;".to_owned())]);
        assert_eq!(
            complaints,
            ["b/src/one.rs (an exception) no longer holds a key: remove it from xtask/src/keys.rs"]
        );
    }
}
