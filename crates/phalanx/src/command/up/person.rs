//! Interacts with the operator at the terminal while `phalanx up` sets up a cluster. Flags such as `--accept-terms` can answer the
//! confirmation prompts in advance.

use std::fs::File;
use std::io::{IsTerminal, stderr, stdin};
use std::os::fd::AsFd;
use std::path::PathBuf;

use cluster::{Definition, Network, utc_time};
use setup::joining::{Operator, Progress, fingerprint, listed};
use tokio::sync::oneshot;

use super::machine::Machine;
use super::place::Place;
use super::role::Role;
use super::text;
use crate::arguments::Up;
use crate::terminal::{self, plain};

/// Whether the operator has accepted the cluster's configuration through a flag of `phalanx up`, or has to be prompted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    /// The operator has not accepted the cluster configuration in advance, and is prompted to confirm it.
    Prompt,
    /// The operator accepts only a cluster that matches this value of `--accept-terms`. It is one of:
    ///
    /// - The hash of the cluster parameters, which does not cover the nodes.
    /// - The hash of the full cluster definition, which does.
    /// - The verification code, a short fingerprint of that definition.
    To(String),
    /// One person owns all the machines, so `phalanx up` accepts any cluster configuration and any nodes without a prompt.
    ///
    /// Two flags declare this. On the first machine, `--seats DIR` writes an invitation file for each other machine. On the other machines,
    /// `--seat FILE` joins with one of those files.
    OwnMachines,
}

impl Consent {
    fn of(arguments: &Up) -> Consent {
        match &arguments.accept_terms {
            _ if arguments.seat.is_some() || arguments.cluster.seats.is_some() => Consent::OwnMachines,
            Some(hash) => Consent::To(hash.clone()),
            None => Consent::Prompt,
        }
    }

    /// Returns true if the operator has accepted the cluster in advance, whichever nodes it turns out to have. There are two ways to do
    /// that:
    ///
    /// - `--seat` or `--seats` declares that one person owns all the machines.
    /// - `--accept-terms` is given `params`, the hash of the cluster's parameters. That hash does not cover the nodes, unlike the
    ///   definition hash or verification code that the flag also accepts.
    fn accepts_any_nodes(&self, params: &str) -> bool {
        match self {
            Consent::Prompt => false,
            Consent::To(given) => plain(given) == plain(params),
            Consent::OwnMachines => true,
        }
    }
}

/// Shows the setup's progress to the operator, and prompts for confirmations.
pub(super) struct Person {
    place: Place,
    consent: Consent,
    /// The hash of the settings that the cluster's creator chose, such as the network and withdrawal addresses. It does not cover the nodes
    /// that join.
    params_hash: String,
    shows_params_hash: bool,
    shows_qr_codes: bool,
    invitation_dir: Option<PathBuf>,
    me: u8,
    /// A summary of the cluster's settings, which its creator sees along with the invitations to send to the other operators. Empty for an
    /// invited operator.
    summary: String,
    machine: Machine,
}

impl Person {
    pub(super) fn new(arguments: &Up, place: &Place, role: &Role, machine: Machine) -> Person {
        let (params_hash, me, summary) = match role {
            Role::Creator(creator) => (
                creator.params().hash(),
                0,
                format!("{}.\n{}", text::summary(creator.params()), text::tolerance(creator.params())),
            ),
            Role::Invitee(invitee) => {
                (invitee.invitation().params_hash, invitee.invitation().operator.0, String::new())
            }
        };
        if let Role::Creator(creator) = role
            && let Some(warning) = text::mainnet_warning(creator.params())
        {
            eprintln!("{warning}");
        }
        if let Role::Creator(creator) = role {
            terminal::warn(text::address_warnings(creator.params()));
        }
        let consent = Consent::of(arguments);
        // The first operator can leave out the warning when it passes the hash on, so it is repeated where the hash is used.
        if consent.accepts_any_nodes(&params_hash.to_string()) {
            eprintln!("{}", text::UNCOMPARED);
        }
        Person {
            place: place.clone(),
            consent,
            params_hash: params_hash.to_string(),
            shows_params_hash: arguments.cluster.show_terms_hash,
            shows_qr_codes: arguments.cluster.qr,
            invitation_dir: arguments.cluster.seats.as_deref().map(Into::into),
            me,
            summary,
            machine,
        }
    }
}

impl Operator for Person {
    fn show(&mut self, progress: Progress) {
        let said = match progress {
            Progress::Invitations(invitations) => match &self.invitation_dir {
                Some(directory) => text::write_invitation_files(&invitations, directory),
                None => {
                    let hash = if self.shows_params_hash { Some(self.params_hash.as_str()) } else { None };
                    terminal::say(&text::invitations(&invitations, &self.summary, self.shows_qr_codes, hash))
                }
            },
            Progress::Params(params) => {
                if let Some(warning) = text::mainnet_warning(&params) {
                    eprintln!("{warning}");
                }
                terminal::say(&text::params(&params))
            }
            Progress::Missing(operators) => {
                eprintln!("waiting for {} to join", listed(&operators));
                Ok(())
            }
            Progress::Unconfirmed(operators) => {
                eprintln!("waiting for {} to confirm", listed(&operators));
                Ok(())
            }
            Progress::Until(until) => {
                eprintln!("this node will wait until {}", utc_time(until));
                Ok(())
            }
            Progress::NoResponse(why) | Progress::Advice(why) => {
                eprintln!("{}", terminal::one_line(&why));
                Ok(())
            }
            Progress::Ended(why) => {
                eprintln!("{}. Notifying the other operators (up to a minute)", terminal::one_line(&why));
                Ok(())
            }
        };
        if let Err(error) = said {
            eprintln!("WARNING: {}", crate::errors::in_full(&error));
        }
    }

    fn objection(&self, network: &Network) -> Option<String> {
        self.machine.objection(network)
    }

    fn confirm(&mut self, definition: &Definition, nicknames: Vec<String>) -> oneshot::Receiver<bool> {
        let (decision, receiver) = oneshot::channel();
        let definition = definition.clone();
        let consent = self.consent.clone();
        let params_hash = self.params_hash.clone();
        let place = self.place.clone();
        let me = self.me;
        // A prompt can block indefinitely, and only the process's exit can interrupt it.
        std::thread::spawn(move || {
            let number = fingerprint(&definition.definition_hash);
            let written = place.write_definition(&definition);
            let shown =
                written.and_then(|()| terminal::say(&text::agreement(&definition, &nicknames, &number, me)));
            let decided = match shown {
                Ok(()) => decide(&consent, &[&params_hash, &definition.definition_hash.to_string(), &number]),
                Err(error) => {
                    crate::errors::print(&error);
                    None
                }
            };
            if let Some(is_accepted) = decided {
                // The set-up may have ended meanwhile.
                let _ = decision.send(is_accepted);
            }
        });
        receiver
    }
}

/// Asks an operator who is joining a running cluster to confirm that all operators see the same verification code, the fingerprint in
/// `number`.
///
/// Returns at once, with a channel that delivers the decision. The channel closes without a value if there is no decision, for example
/// because there is no terminal.
pub(super) fn confirm_newcomer(arguments: &Up, number: String) -> oneshot::Receiver<bool> {
    let consent = Consent::of(arguments);
    let (decision, receiver) = oneshot::channel();
    // The suggestion may have ended meanwhile.
    std::thread::spawn(move || decide(&consent, &[&number]).map(|is_accepted| decision.send(is_accepted)));
    receiver
}

/// Returns whether the operator accepts the cluster, based on the flags or a prompt. `Some(false)` means that the operator typed "no".
/// Returns `None` if `--accept-terms` does not match, if there is no terminal, or if the prompt gets no answer.
///
/// `names` lists the values that `--accept-terms` may match, such as the hash of the cluster definition. The last value must be the
/// verification code that the operators compare. Without a terminal, the operator is told to rerun the command with that value.
fn decide(consent: &Consent, names: &[&str]) -> Option<bool> {
    match consent {
        Consent::OwnMachines => return Some(true),
        Consent::To(given) => {
            let is_accepted = names.iter().any(|name| plain(name) == plain(given));
            if !is_accepted {
                eprintln!(
                    "--accept-terms {given} matches neither the configuration hash nor the verification code"
                );
                return None;
            }
            return Some(true);
        }
        Consent::Prompt => {}
    }
    let Some(keyboard) = keyboard() else {
        let number = names.last().copied().unwrap_or_default().replace(' ', "-");
        eprintln!(
            "If all operators see the same verification code, run the same command with --accept-terms {number}"
        );
        return None;
    };
    // This prompt has no `--yes`, so existing scripts respond to it through their own terminal.
    if terminal::is_attended(&keyboard) {
        terminal::drop_typed(&keyboard).ok()?;
    }
    loop {
        let prompt = "Do all operators see this verification code, and is the configuration correct? Type \"yes\" or \"no\": ";
        match terminal::prompt(&keyboard, prompt).ok()??.as_str() {
            "yes" => return Some(true),
            "no" => return Some(false),
            _ => {}
        }
    }
}

/// Opens the terminal for prompts, if there is one. Falls back to `/dev/tty` if only standard error is a terminal, because the invitation
/// to join the cluster may have been piped to standard input.
fn keyboard() -> Option<File> {
    if stdin().is_terminal() {
        return stdin().as_fd().try_clone_to_owned().ok().map(File::from);
    }
    if stderr().is_terminal() { File::open("/dev/tty").ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consent_in_advance_is_to_these_params_or_to_this_number() {
        let names = ["0xAB01", "0xcd02", "12345 67890"];
        let to = |given: &str| decide(&Consent::To(given.to_owned()), &names);
        for good in ["0xab01", "AB01", " 0xcd02", "12345-67890", "1234567890"] {
            assert_eq!(to(good), Some(true), "{good}");
        }
        for bad in ["", "0xab", "12345", "0xab02"] {
            assert_eq!(to(bad), None, "{bad}");
        }
        assert_eq!(decide(&Consent::OwnMachines, &names), Some(true));
    }

    #[test]
    fn only_consent_to_the_number_covers_the_nodes() {
        let to = |given: &str| Consent::To(given.to_owned()).accepts_any_nodes("0xab01");
        assert!(to("AB01") && Consent::OwnMachines.accepts_any_nodes("0xab01"));
        assert!(!to("12345-67890") && !Consent::Prompt.accepts_any_nodes("0xab01"));
    }
}
