//! Findings about the signers that hold the node's key shares: its keystores and remote signers.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::GroupKey;
use cluster::words::count;

use crate::forks::{Gap, Grade};
use crate::status::{Finding, Level};

#[derive(Default)]
pub struct Signers {
    /// All configured signers. If there are none, an external validator client has to sign.
    pub all: Vec<Signer>,
    pub passwords: Option<Passwords>,
}

/// What `phalanx check` found out about one of the node's signers, such as which validators it has keys for. In both variants, `Err` says
/// why the signer cannot sign at all.
pub enum Signer {
    /// The node's local keystores. `Ok` holds the validators whose key shares could be decrypted. `Err` says why the keystores cannot be
    /// used at all.
    Keystores(Result<BTreeSet<GroupKey>, String>),
    Remote(Result<RemoteSigner, String>),
}

pub struct RemoteSigner {
    /// The signer's URL, with secrets removed.
    pub name: String,
    pub latency: Duration,
    pub keys: BTreeSet<GroupKey>,
    /// Set if the signer failed the test of whether it can sign the forks' messages, or if that test was inconclusive.
    pub fork_gap: Option<Gap>,
}

/// Where the keystore passwords are stored. This determines whether a copy of the node's directory exposes the key shares.
pub enum Passwords {
    Beside {
        keystores: usize,
        /// The number of this node's keystores, with or without a password file.
        of: usize,
    },
    /// All keystores share one passphrase, which is stored beside them in the file at this path.
    PassphraseBeside(String),
    /// All keystores share one passphrase, which is not stored next to them. So a copy of their directory does not expose the key shares.
    PassphraseApart,
}

impl Signers {
    pub(super) fn findings(&self, validators: usize) -> Vec<Finding> {
        if self.all.is_empty() {
            return vec![
                Finding::probed(
                    "keystores",
                    Level::Good,
                    "no keystores configured, so an external validator client must sign",
                )
                .in_brief("held by an external validator client"),
            ];
        }

        let covered: BTreeSet<&GroupKey> = self.all.iter().filter_map(Signer::keys).flatten().collect();
        let signers = self.all.iter().map(|signer| signer.finding(covered.len(), validators));
        signers.chain(self.passwords.as_ref().map(Passwords::finding)).collect()
    }

    /// Returns one entry for each signer that is not known to be ready for the forks, saying whether it failed the test or could not be tested.
    /// Keystores that cannot be loaded and remote signers that cannot be queried count as untested.
    pub(super) fn fork_grades(&self) -> impl Iterator<Item = Grade> {
        self.all.iter().filter_map(|signer| match signer {
            Signer::Keystores(Ok(_)) => None,
            Signer::Remote(Ok(remote)) => remote.fork_gap.as_ref().map(Gap::grade),
            Signer::Keystores(Err(_)) | Signer::Remote(Err(_)) => Some(Grade::Unknown),
        })
    }
}

impl Signer {
    fn keys(&self) -> Option<&BTreeSet<GroupKey>> {
        match self {
            Signer::Keystores(keys) => keys.as_ref().ok(),
            Signer::Remote(remote) => remote.as_ref().ok().map(|remote| &remote.keys),
        }
    }

    /// Returns the `phalanx check` result for this signer. `validators` is the number of validators in the cluster. `covered` is how many
    /// of them have a key share in at least one of the node's signers, including this one.
    fn finding(&self, covered: usize, validators: usize) -> Finding {
        let title = if matches!(self, Signer::Keystores(_)) { "keystores" } else { "remote signer" };
        let (keys, how, gap) = match self {
            Signer::Keystores(Err(why)) | Signer::Remote(Err(why)) => {
                return Finding::probed(title, Level::Wrong, why);
            }
            Signer::Keystores(Ok(keys)) => (keys, "decrypted".to_owned(), None),
            Signer::Remote(Ok(RemoteSigner { name, latency, keys, fork_gap })) => {
                (keys, format!("loaded in {name}, latency {} ms", latency.as_millis()), fork_gap.as_ref())
            }
        };

        let seen = format!("{} of {validators} key shares {how}", keys.len());
        let finding = if keys.is_empty() {
            Finding::probed(title, Level::Wrong, seen).with_step("import this node's keystores into it")
        } else if covered < validators {
            Finding::probed(title, Level::Poor, seen)
                .with_step("another signer or validator client must sign for the remaining validators")
        } else {
            let place = if matches!(self, Signer::Keystores(_)) { "" } else { " on a remote signer" };
            Finding::probed(title, Level::Good, seen)
                .in_brief(format!("{}{place}", count(keys.len(), "key share")))
        };
        finding.with_gap(gap)
    }
}

impl Passwords {
    fn finding(&self) -> Finding {
        const TITLE: &str = "passwords";
        match self {
            Passwords::Beside { keystores, of } => {
                // That is the default, with which a node starts unattended. Only a mixture is most likely a mistake.
                let level = if keystores == of { Level::Good } else { Level::Poor };
                let whose = if keystores == of {
                    "the keystores".to_owned()
                } else {
                    format!("{keystores} of {of} keystores")
                };
                let seen = format!(
                    "stored unencrypted next to {whose}, so anyone who copies the directory gets the key shares"
                );
                Finding::probed(TITLE, level, seen)
                    .with_step("run `phalanx keys encrypt` to protect them with one passphrase")
            }
            Passwords::PassphraseBeside(file) => {
                let seen = format!(
                    "the passphrase file {file} is stored next to the keystores, so anyone who copies the directory gets the key shares"
                );
                Finding::probed(TITLE, Level::Poor, seen)
                    .with_step("move it elsewhere, or into a systemd credential")
            }
            Passwords::PassphraseApart => {
                Finding::probed(TITLE, Level::Good, "encrypted with a passphrase that is stored separately")
                    .in_brief("encrypted with a passphrase")
            }
        }
    }
}
