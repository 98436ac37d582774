//! An operator's approval: what is checked and shown before the question, and what is signed and stored after it.

pub(super) mod summary;

use std::io::IsTerminal;

use anyhow::{Context, bail, ensure};
use change::exit_record::Holder;
use change::{Content, Entry, NewValidators, Statement};
use cluster::words::{count, duration};
use cluster::{GroupKey, shown_address};
use custody::{Consent, EnvelopeKey};
use dkg::NOTICE_EPOCHS;
use eth::{SignatureBytes, Spec, ValidatorRegistration};
use signer::ShareSigner;
use staking::burn::{self, Money};
use staking::chain_view::ChainView;
use store::chain_file::ChainFile;
use store::clock::{EpochClock, unix_now};
use store::exits::ExitStore;
use store::succession::NodePaths;

use super::desk::Desk;
use super::{builders, screen};
use crate::arguments::Approver;
use crate::command::fee_recipient::{Change, Fees, Review};
use crate::command::{exit, partials};
use crate::terminal;

/// Nobody can compute a second suggestion whose hash begins with so many of the same digits.
pub(in crate::command) const SAFE_DIGITS: usize = 32;

/// A change that this node has checked and can do its part of.
#[derive(Default)]
pub(super) struct Checked {
    /// The operators' names, if the node has told them.
    operators: Vec<String>,
    /// What changes, as far as it does not concern the operators.
    lines: Vec<String>,
    /// The registrations that a change of fees replaces, each with its successor.
    fee_changes: Vec<(ValidatorRegistration, ValidatorRegistration)>,
    /// What follows from it.
    notes: Vec<String>,
    warnings: Vec<String>,
    /// Whether somebody holds the validators' whole keys afterwards.
    exposes_whole_keys: bool,
    /// What signs fees or exits.
    signer: Option<ShareSigner>,
    /// The chain on which exits are signed.
    spec: Option<Spec>,
}

/// A suggestion that has passed this node's checks, and waits for the operator's word.
pub(in crate::command) struct Proposal<'a> {
    pub(super) desk: Desk<'a>,
    pub(super) entry: Entry,
    /// The suggestion itself, if it is not stored yet.
    pub(super) new: Option<Statement>,
    pub(super) checked: Checked,
}

impl Proposal<'_> {
    /// What all compare, if there is a newcomer.
    pub(in crate::command) fn number(&self) -> Option<String> {
        screen::number(&self.desk.lock, &self.entry)
    }

    pub(in crate::command) fn word(&self) -> &'static str {
        self.checked.word(self.entry.content())
    }

    /// Signs and stores the approval. The caller has asked the operator.
    pub(in crate::command) fn commit(mut self) -> anyhow::Result<change::Id> {
        self.checked.store(&mut self.desk, &self.entry, self.new)?;
        self.desk.warn_unless_running();
        Ok(self.entry.id)
    }
}

/// What the operator has said in advance.
#[derive(Clone, Copy, Default)]
pub(super) struct Given<'a> {
    pub(super) yes: bool,
    pub(super) number: Option<&'a str>,
}

/// The chain, as this operator's own beacon nodes have it.
pub(super) fn chain(desk: &Desk<'_>, approver: &Approver) -> anyhow::Result<ChainView> {
    let endpoints = approver.beacon.endpoints();
    ensure!(
        !endpoints.urls.is_empty(),
        "no start of the node is saved, so name its beacon node with --beacon-node"
    );
    Ok(desk.runtime.block_on(terminal::asking_chain(ChainView::fetch(
        endpoints,
        &desk.lock,
        &desk.node.data(),
    )))?)
}

impl Checked {
    fn new(desk: &Desk<'_>, approver: &Approver) -> Checked {
        Checked { operators: desk.operators(approver), ..Checked::default() }
    }

    /// Checks a change of any kind.
    pub(super) fn of(desk: &Desk<'_>, approver: &Approver, content: &Content) -> anyhow::Result<Checked> {
        match content {
            Content::Fees { .. } => {
                let change = Change { messages: content.registrations(&desk.lock), ..Change::default() };
                let review = Fees::read(desk.node, &desk.lock)?.review(&change, false)?;
                Checked::of_fees(desk, approver, content, review)
            }
            Content::Exit { .. } => Checked::of_exits(desk, approver, content, chain(desk, approver)?),
            Content::ExitFiles { .. } => {
                Checked::of_exit_files(desk, approver, content, chain(desk, approver)?)
            }
            Content::Builders(list) => {
                let builders::Review { lines, notes, warnings } =
                    builders::review(&store::builders::read(&desk.node.data()), list)?;
                Ok(Checked { lines, notes, warnings, ..Checked::new(desk, approver) })
            }
            _ => Checked::of_ceremony(desk, approver, content),
        }
    }

    pub(super) fn of_fees(
        desk: &Desk<'_>,
        approver: &Approver,
        content: &Content,
        Review { text, warnings, pairs, .. }: Review,
    ) -> anyhow::Result<Checked> {
        let keys: Vec<_> = content.registrations(&desk.lock).iter().map(|one| GroupKey(one.pubkey)).collect();
        let signer = Some(signer(desk, approver, &keys)?);
        Ok(Checked {
            lines: vec![text],
            fee_changes: pairs,
            warnings,
            signer,
            ..Checked::new(desk, approver)
        })
    }

    pub(super) fn of_exits(
        desk: &Desk<'_>,
        approver: &Approver,
        content: &Content,
        chain: ChainView,
    ) -> anyhow::Result<Checked> {
        let exits = content.exits(&desk.lock);
        let warnings = exit::compare(&exits, &chain)?;
        let signer = Some(signer(desk, approver, &exits.iter().map(|(key, _)| *key).collect::<Vec<_>>())?);
        let lines = vec![desk.runtime.block_on(exit::consequences(&exits, &chain))];
        Ok(Checked { lines, warnings, signer, spec: Some(chain.spec), ..Checked::new(desk, approver) })
    }

    pub(super) fn of_exit_files(
        desk: &Desk<'_>,
        approver: &Approver,
        content: &Content,
        chain: ChainView,
    ) -> anyhow::Result<Checked> {
        let exits = content.signed_exits(&desk.lock);
        exit::require_indices(&exits, &chain)?;
        let signer = Some(signer(desk, approver, &exits.iter().map(|(key, _)| *key).collect::<Vec<_>>())?);
        let lines = exits.iter().map(|(key, exit)| format!("  {}  {key}", exit.validator_index)).collect();
        let notes = [
            "Nothing is published now. The author alone gets a complete exit of each of these validators, as a file.",
            "WHOEVER HAS SUCH A FILE CAN EXIT ITS VALIDATOR AT ANY TIME, without the cluster. The stake then goes to its withdrawal address.",
            "A file cannot be recalled. It stays valid through every change of the cluster, also after its author has left.",
            "So confirm the suggestion with its author outside Phalanx.",
        ];
        Ok(Checked {
            lines,
            notes: notes.map(str::to_owned).into(),
            signer,
            spec: Some(chain.spec),
            ..Checked::new(desk, approver)
        })
    }

    fn of_ceremony(desk: &Desk<'_>, approver: &Approver, content: &Content) -> anyhow::Result<Checked> {
        let (lock, me) = (&desk.lock, desk.board().me());
        if content.check(lock, unix_now())?.operators.contains(&me) {
            require_able(desk, approver).context("this node cannot take part in the ceremony")?;
        }
        let mut checked = Checked::new(desk, approver);
        if let Content::Validators(groups) = content {
            let paid = groups
                .iter()
                .flat_map(|group| [(Money::Stake, group.withdrawal), (Money::Fees, group.fee_recipient)]);
            checked.warnings = burn::check(lock.definition.fork_version, paid)?;
            let added: usize = groups.iter().map(|group| group.count as usize).sum();
            let before = lock.validators.len();
            checked.lines.push(format!("validators: {before} → {}", before + added));
            checked.lines.extend(groups.iter().map(new_validators));
            checked.warnings.extend(groups.iter().filter_map(|group| foreign_stake(desk, group)));
            let me = Holder::Operator(desk.key.public_key());
            if !exit::record::read(desk.node).validators_of(me).is_empty() {
                checked.notes.push(
                    "You collect exit files. Repeat `phalanx suggest exit-files` after the deposits."
                        .to_owned(),
                );
            }
            checked
                .notes
                .push("The nodes make the keys, and then restart in turns, an epoch apart.".to_owned());
            checked
                .notes
                .push("Nobody should pay a deposit before `phalanx deposit check` says so.".to_owned());
        } else {
            let after = content.new_definition(lock)?.context("the change makes no lock")?;
            checked.warnings = screen::whole_keys(&lock.definition, &after);
            checked.exposes_whole_keys = !checked.warnings.is_empty();
            checked.warnings.extend(leaving_holders(desk, content));
            let carries_exits = change::switch::carries_exits(lock.definition.threshold, after.threshold);
            if !carries_exits {
                checked.notes.push(
                    "Partial exits do not carry over to the lower threshold: whoever still wants an exit signs it after the switch. \
                     A node of release 0.3.0 or older does carry them over, so its operator first runs `phalanx exit drop --all`."
                        .to_owned(),
                );
            }
            if !content.removes(me) {
                let pending = ExitStore::partial(&desk.node.data());
                pending.require_readable()?;
                checked.warnings.extend(screen::pending_exits(pending.by_validator(), carries_exits));
            }
            if matches!(content, Content::NewShares) {
                let limit = "New shares do not help against a stolen disk or backup: for that, run `phalanx suggest replace-operator`.";
                checked.notes.push(limit.to_owned());
            }
            let notice = notice(desk);
            checked.notes.push(format!(
                "The nodes make new key shares, which begin {notice} later. The old ones are kept until the new ones are safe."
            ));
        }
        checked.notes.push(
            "Your node restarts, and is not confined until the change is over. So confirm the suggestion with its author outside Phalanx."
                .to_owned(),
        );
        checked.notes.push(match content.removes(me) {
            true => "YOU LEAVE THE CLUSTER: your node stops then, and signs for it no more.".to_owned(),
            false => "A validator client or a remote signer needs the new keystores then: the node's log says where they are.\n\
                      A new backup is due as soon as the ceremony is over."
                .to_owned(),
        });
        Ok(checked)
    }

    /// What changes, what follows from it, and the warnings.
    fn consequences(&self, desk: &Desk<'_>, entry: &Entry) -> anyhow::Result<[String; 3]> {
        let (lock, content) = (&desk.lock, entry.content());
        let (mut lines, mut warnings) = (self.lines.clone(), self.warnings.clone());
        if let Some(after) =
            content.new_definition(lock)?.filter(|_| !matches!(content, Content::Validators(_)))
        {
            lines.extend(screen::operators(lock, content, &after));
            warnings.extend(screen::lost_margin(&lock.definition, &after));
        }
        warnings.extend(screen::conflicts(desk.board(), entry));
        let warnings: Vec<_> = warnings.iter().map(|warning| format!("warning: {warning}")).collect();
        Ok([lines.join("\n"), self.notes.join("\n"), warnings.join("\n")])
    }

    /// Prints the whole screen. Returns the number, if there is a newcomer.
    pub(super) fn show(&self, desk: &Desk<'_>, entry: &Entry, asks: bool) -> anyhow::Result<Option<String>> {
        let number = screen::number(&desk.lock, entry);
        let mut parts = vec![screen::head(desk.board(), entry, &self.operators)];
        parts.extend(self.consequences(desk, entry)?);
        parts.extend(number.as_deref().map(screen::comparison));
        parts.retain(|part| !part.is_empty());
        show(&parts.join("\n\n"), asks).map(|()| number)
    }

    /// Shows the suggestion, asks, and stores the approval. `new` is the suggestion itself, if it is not stored yet.
    pub(super) fn approve(
        self,
        desk: &mut Desk<'_>,
        (entry, new): (&Entry, Option<Statement>),
        given: Given<'_>,
    ) -> anyhow::Result<()> {
        let number = self.show(desk, entry, !given.yes)?;
        let is_asked = entry.needed.operators.contains(&desk.board().me());
        ask(self.word(entry.content()), number.as_deref(), given, is_asked).map_err(|error| {
            let verb = if entry.author == desk.board().me() { "retract" } else { "decline" };
            match error.is::<terminal::Declined>() && new.is_none() {
                true => anyhow::anyhow!(
                    "you have not approved it, and it stays open. To end that: phalanx {verb} {}",
                    entry.id
                ),
                false => error,
            }
        })?;
        self.store(desk, entry, new)?;
        let entry = desk.board().entry(entry.id).context("the suggestion is gone")?;
        let done = if is_asked {
            "You have approved it."
        } else {
            "It is suggested, and does not need your approval."
        };
        terminal::say(&format!("\n{done} {}", what_follows(desk, entry)))?;
        desk.warn_unless_running();
        Ok(())
    }

    /// Signs, and stores what the operator has confirmed.
    fn store(&self, desk: &mut Desk<'_>, entry: &Entry, new: Option<Statement>) -> anyhow::Result<()> {
        let is_asked = entry.needed.operators.contains(&desk.board().me());
        let signatures = self.sign(desk, entry.content())?;
        let claim = desk.claim()?;
        let (now, board) = (unix_now(), &mut desk.stored.board);
        if let Some(suggestion) = &new {
            board.take(suggestion.clone(), now).context("cannot suggest this")?;
        }
        let approval =
            is_asked.then(|| board.approve(entry.id, now)).transpose().context("cannot approve")?;
        new.map_or(Ok(()), |suggestion| desk.stored.store(&suggestion))?;
        approval.map_or(Ok(()), |approval| desk.stored.store_approval(&approval, &signatures))?;
        if is_asked {
            let notes = ExitStore::partial(&desk.node.data());
            entry
                .content()
                .exits(&desk.lock)
                .iter()
                .for_each(|(key, exit)| notes.want_again(key, exit.epoch));
        }
        drop(claim);
        Ok(())
    }

    /// What the operator types to approve. A habitual "yes" must not do for what cannot be undone.
    fn word(&self, content: &Content) -> &'static str {
        match content {
            Content::Exit { .. } => "exit",
            Content::ExitFiles { .. } => "exit files",
            Content::Builders(list) if list.builders.iter().any(|builder| builder.trusted_gwei > 0) => {
                "trust"
            }
            _ if self.exposes_whole_keys => "whole keys",
            _ => "yes",
        }
    }

    fn sign(&self, desk: &Desk<'_>, content: &Content) -> anyhow::Result<Vec<SignatureBytes>> {
        let signatures = match (&self.signer, &self.spec) {
            (Some(signer), Some(spec)) => desk.runtime.block_on(
                signer.exits(&Consent::given_by_operator(&content.signed_exits(&desk.lock)), spec),
            )?,
            (Some(signer), None) => desk.runtime.block_on(
                signer.registrations(&Consent::given_by_operator(&content.registrations(&desk.lock))),
            )?,
            (None, _) => Vec::new(),
        };
        // Not even this operator's node gets them in the clear.
        let Some(recipient) = content.recipient() else { return Ok(signatures) };
        EnvelopeKey::seal(recipient, &signatures)
            .context("the suggestion's key for the signatures is not valid: decline it")
    }
}

/// Prints what an operator decides on. If it is asked, it has to see that also when the output goes to a file.
pub(in crate::command) fn show(text: &str, asks: bool) -> anyhow::Result<()> {
    if asks && std::io::stdin().is_terminal() && !std::io::stdout().is_terminal() {
        eprintln!("{text}");
    }
    terminal::say(text)
}

/// Who has to do what next.
pub(super) fn what_follows(desk: &Desk<'_>, entry: &Entry) -> String {
    let (missing, id) = (entry.missing(), entry.id);
    let who = match entry.needed.count.saturating_sub(entry.approved().len()) {
        0 if entry.content().recipient().is_some() => return "Enough operators have approved, so its author gets the files.".to_owned(),
        0 => return "Enough operators have approved, so the nodes carry it out. `phalanx status` shows how far they are.".to_owned(),
        all if all >= missing.len() => screen::names(&missing),
        some => format!("{some} more of {}", screen::names(&missing)),
    };
    let typist = if missing.contains(&desk.board().me()) {
        "Type this here, and ask the others to type it"
    } else {
        "Ask them to type this"
    };
    format!(
        "The nodes carry it out as soon as it is approved by {who}.\n{typist} at their own nodes:\n  phalanx approve {id}\n\
         With --yes, name it by these digits: {}",
        &id.hex()[..SAFE_DIGITS]
    )
}

/// Nobody reads the screen of an approval with `--yes`, so the digits alone say what is approved.
pub(in crate::command) fn warn_if_short(digits: &str) {
    if digits.trim_start_matches("0x").len() < SAFE_DIGITS {
        eprintln!(
            "warning: an intruder in this node could make another suggestion with the same few digits. With --yes, give the \
             {SAFE_DIGITS} digits that its author's screen has shown"
        );
    }
}

fn ask(word: &str, number: Option<&str>, given: Given<'_>, is_asked: bool) -> anyhow::Result<()> {
    match (number, given.number) {
        (Some(number), Some(given)) if terminal::plain(number) != terminal::plain(given) => {
            bail!(
                "--number is not the number of this suggestion. Somebody else may have used the invitation: do not approve"
            )
        }
        (None, Some(_)) => {
            bail!("--number: this suggestion has no newcomer and no number, so you may mean another one")
        }
        (Some(_), None) if given.yes => {
            bail!("with a newcomer, --yes needs the number that all have compared: add it with --number")
        }
        _ if given.yes => Ok(()),
        (Some(_), _) => {
            terminal::confirm("Do all operators and the newcomer see this number, and do you approve?", word)
        }
        _ => terminal::confirm(if is_asked { "Approve?" } else { "Suggest it?" }, word),
    }
}

/// The peers take the signatures for those of this node's position, so no other shares may make them.
fn signer(desk: &Desk<'_>, approver: &Approver, keys: &[GroupKey]) -> anyhow::Result<ShareSigner> {
    let signer = desk.runtime.block_on(partials::signer(desk.node, &approver.signing, &desk.lock, keys))?;
    ensure!(
        signer.index() == desk.lock.share_index(&desk.key.public_key())?,
        "the key shares are those of {}, and not this node's: name its own with --validator-keys-dir",
        cluster::OperatorName::of_share(signer.index().number())
    );
    Ok(signer)
}

/// Refuses now what would make the ceremony fail when all others have approved.
fn require_able(desk: &Desk<'_>, Approver { node, signing, .. }: &Approver) -> anyhow::Result<()> {
    // Nodes with expired shares could otherwise remove the operator that they wait for, and so release each other.
    ensure!(
        !node.data().standing().waits_after_restore(),
        "it was restored, and has not yet made sure that its key shares have not expired. `phalanx status` says what it waits for"
    );
    eprintln!("checking this node's key shares of {}", count(desk.lock.validators.len(), "validator"));
    signing
        .sources(node, &desk.lock)?
        .for_change()?
        .require_all_of(&desk.lock, desk.lock.share_index(&desk.key.public_key())?)?;
    NodePaths::new(&node.data(), signing.validator_keys_dir.as_deref()).require_replaceable()?;
    // A ledger that has promised a handover to `phalanx edit` belongs to an outdated lock. A stopped node checks that itself.
    if desk.is_node_running() {
        desk.runtime.block_on(desk.ledger().require_unchanged())?;
    }
    Ok(())
}

/// A warning for each operator who leaves with exit files.
fn leaving_holders(desk: &Desk<'_>, content: &Content) -> Vec<String> {
    let record = exit::record::read(desk.node);
    let mut warnings = Vec::new();
    for (position, operator) in (0..=u8::MAX).zip(desk.lock.operators().unwrap_or_default()) {
        let has_files = !record.validators_of(Holder::Operator(operator.public_key)).is_empty();
        if has_files && content.removes(qbft::PeerIndex(position)) {
            warnings.push(format!(
                "{} leaves with EXIT FILES, and can still exit their validators at any time. If it runs your ejector, another \
                 operator has to collect exit files now",
                cluster::OperatorName::at(position)
            ));
        }
    }
    warnings
}

fn new_validators(group: &NewValidators) -> String {
    format!(
        "{}:\n  fees go to    {}\n  stake goes to {}",
        count(group.count, "new validator"),
        shown_address(group.fee_recipient),
        shown_address(group.withdrawal)
    )
}

fn foreign_stake(desk: &Desk<'_>, group: &NewValidators) -> Option<String> {
    let address = |position| desk.lock.definition.addresses_of(position)?.withdrawal.address();
    let is_known =
        (0..desk.lock.validators.len()).any(|position| address(position) == Some(group.withdrawal));
    (!is_known).then(|| {
        format!(
            "no validator of the cluster has the withdrawal address {} yet. It can never be changed: check it with its owner",
            shown_address(group.withdrawal)
        )
    })
}

/// The time from a ceremony to the first epoch of its shares.
fn notice(desk: &Desk<'_>) -> String {
    let known = ChainFile::of(&desk.node.data()).known(desk.lock.definition.fork_version).ok().flatten();
    match known.map(|known| EpochClock::of(&known.spec)) {
        Some(clock) => {
            format!(
                "about {}",
                duration(NOTICE_EPOCHS * clock.slots_per_epoch * clock.slot_duration_ms / 1_000)
            )
        }
        None => format!("about {NOTICE_EPOCHS} epochs"),
    }
}
