//! Performs duties without an external validator client, signing with the node's own key shares or through a remote signer.
//!
//! ```text
//!   runtime ── duties, heads ──► validator_client::Client ── queries, partial signatures ──► engine
//!                                      │
//!                                      ├──► ledger: a permit for each block and attestation
//!                                      └──► Signers: keystores, remote signers
//! ```

mod coming_duties;
mod proposer_messages;
mod remote;
mod selections;
mod trusted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use cluster::GroupKey;
use coming_duties::ComingDuties;
use custody::{CustodyHandle, Message, Signer, SigningPermit};
use diagnosis::facts::OpenedKeystores;
use duty::{DutyKind, EpochDuties, Head};
use eth::{ProposerDuty, PtcDuty, SignatureBytes, Spec, SyncCommitteePosition, SyncDuty};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use proposer_messages::ProposerMessages;
pub(crate) use selections::Selections;
use signer::{RemoteSigner, Signers};
use slashing::{Rejection, Request};
use store::clock::Clock;
use tokio::task::JoinHandle;
pub(crate) use trusted::OwnShares;
use validator_client::{Attesters, Client, Parts, Permits};

use crate::backend::EngineBackend;
use crate::chain::ChainClient;

/// The node's built-in validator client, with its signers and background tasks.
pub(crate) struct OwnSigning {
    client: Arc<Client<EngineBackend>>,
    spec: Arc<Spec>,
    signers: Arc<Signers>,
    selections: Selections,
    proposer_messages: ProposerMessages,
    /// The upcoming duties, used to decide which keystores to decrypt first. Only alive while keystores are being decrypted.
    coming_duties: Weak<Mutex<ComingDuties>>,
    tasks: Vec<JoinHandle<()>>,
}

impl OwnSigning {
    /// Starts the built-in validator client for all validators that have a key share in `shares` or `remote_signers`. Does not wait for
    /// keystore decryption to finish.
    ///
    /// The client normally skips the slot that is in progress. But when the key shares are replaced, all of the cluster's nodes restart
    /// together, and would all miss the new shares' first slot. So on that start, `new_shares_begin` names the slot, and the client
    /// performs the slot's duties even if it starts late.
    pub(crate) fn start(
        backend: EngineBackend,
        chain: ChainClient,
        shares: Option<Arc<OwnShares>>,
        remote_signers: Vec<Arc<RemoteSigner>>,
        new_shares_begin: Option<eth::Slot>,
    ) -> OwnSigning {
        let spec = Arc::clone(&chain.config.spec);
        let own = shares.iter().map(|shares| Arc::clone(shares) as Arc<dyn Signer>);
        let remote = remote_signers.iter().map(|signer| Arc::clone(signer) as Arc<dyn Signer>);
        let signers = Arc::new(Signers::new(own.chain(remote).collect()));
        let status = Arc::clone(&chain.config.status);
        let validators = chain.config.fee_recipients.len();
        let signer_count = shares.iter().count() + remote_signers.len();
        status.update(|state| state.starting_signers = signer_count);
        status.set_signers(signers.assignment());
        let client = Client::new(Parts {
            node: backend,
            signer: Arc::<Signers>::clone(&signers),
            permits: Arc::new(ClientPermits { ledger: chain.config.ledger.clone(), shares: shares.clone() }),
            spec: Arc::clone(&spec),
            clock: Arc::new(ClientClock(chain.config.clock.clone())),
            signs_ahead: true,
        });
        let selections = Selections::new(Arc::clone(&client), Arc::clone(&spec), validators);
        let proposer_messages = ProposerMessages::new(Arc::clone(&client), chain.clone());
        let use_new_shares = {
            let signers = Arc::clone(&signers);
            let selections = selections.clone();
            let proposer_messages = proposer_messages.clone();
            move || {
                signers.assign();
                selections.request_again();
                proposer_messages.request_again();
            }
        };
        let client_task = match new_shares_begin {
            Some(first) => tokio::spawn(Arc::clone(&client).run_with_new_shares(first, validators)),
            None => tokio::spawn(Arc::clone(&client).run()),
        };
        let mut tasks = vec![client_task, tokio::spawn(proposer_messages.clone().follow_builders())];
        for (position, signer) in remote_signers.into_iter().enumerate() {
            tasks.push(tokio::spawn(crate::fork_readiness::watch_signer(
                chain.clone(),
                position,
                Arc::clone(&signer),
            )));
            let watch_keys = remote::watch(signer, position, Arc::clone(&status), use_new_shares.clone());
            tasks.push(tokio::spawn(watch_keys));
        }
        let coming = Arc::default();
        let coming_duties = Arc::downgrade(&coming);
        if let Some(shares) = shares {
            let decryption = follow_decryption(shares, Arc::clone(&signers), chain, coming, use_new_shares);
            tasks.push(tokio::spawn(decryption));
        }
        OwnSigning { client, signers, selections, proposer_messages, spec, coming_duties, tasks }
    }

    /// Returns the combined signer, which signs with the node's local key shares and its remote signers.
    pub(crate) fn signers(&self) -> Arc<Signers> {
        Arc::clone(&self.signers)
    }

    /// Passes the chain's new head to the built-in validator client.
    pub(crate) fn note_head(&self, head: &Head) {
        self.client.saw(client_head(head));
    }

    /// Sets an epoch's duties. Duty kinds that the beacon node did not report are left unchanged.
    pub(crate) fn set_duties(&self, resolved: &EpochDuties) {
        let duties = self.client.duties();
        let epoch = resolved.epoch;
        if let Some(coming) = self.coming_duties.upgrade() {
            coming.lock().add(resolved);
        }
        self.signers.set_validators(resolved.validators.clone());
        duties.set_validators(resolved.validators.iter().map(|(index, key)| (*index, key.0)).collect());
        if !resolved.unknown.contains(&DutyKind::Proposer) {
            let proposer = |proposer: &duty::ProposerSlot| ProposerDuty {
                pubkey: proposer.key.0,
                validator_index: proposer.validator,
                slot: proposer.slot,
            };
            duties.set_proposers(epoch, resolved.proposers.iter().map(proposer).collect());
        }
        if !resolved.unknown.contains(&DutyKind::PayloadAttestation) {
            let duty = |member: &duty::PayloadMember| PtcDuty {
                pubkey: member.key.0,
                validator_index: member.validator,
                slot: member.slot,
            };
            duties.set_payload_committee(epoch, resolved.payload_committee.iter().map(duty).collect());
        }
        // `ProposerMessages` keeps the duties for two epochs, and does not need the long lists.
        self.proposer_messages.request(EpochDuties {
            attesters: Vec::new(),
            validators: Default::default(),
            ..resolved.clone()
        });
        if !resolved.unknown.contains(&DutyKind::SyncMessage) {
            let members: Vec<SyncDuty> =
                resolved.sync_members.iter().map(|member| self.sync_duty(member)).collect();
            duties.set_sync(epoch.0 / self.spec.epochs_per_sync_committee_period, members);
        }
        if !resolved.unknown.contains(&DutyKind::Attester) {
            let attesters = Attesters {
                dependent_root: resolved.attester_dependent_root,
                duties: resolved.attesters.clone(),
            };
            let are_new = duties.attesters(epoch).as_ref() != Some(&attesters);
            if are_new {
                duties.set_attesters(epoch, attesters);
                self.selections.request(epoch);
            }
        }
    }

    fn sync_duty(&self, member: &duty::SyncMember) -> SyncDuty {
        let size = self.spec.preset.sync_subcommittee_size();
        SyncDuty {
            pubkey: member.key.0,
            validator_index: member.validator,
            // One position per subcommittee is enough to determine where the validator contributes.
            validator_sync_committee_indices: member
                .subcommittees
                .iter()
                .map(|part| SyncCommitteePosition(part.0 * size))
                .collect(),
        }
    }
}

/// Tracks the decryption of the node's keystores, and shows its progress in the status. Requests that the keystores of validators with
/// upcoming duties be decrypted first. On each progress report, calls `use_new_shares` to start using the key shares decrypted so far.
async fn follow_decryption(
    shares: Arc<OwnShares>,
    signers: Arc<Signers>,
    chain: ChainClient,
    coming: Arc<Mutex<ComingDuties>>,
    use_new_shares: impl Fn(),
) {
    let config = &chain.config;
    let show_progress = || {
        let opened = OpenedKeystores { ready: shares.held.lock().len(), all: config.fee_recipients.len() };
        config.status.update(|state| state.opened_keystores = Some(opened));
    };
    let on_ready = || {
        signers.assign();
        show_progress();
    };
    let urgent = |ready: &BTreeSet<GroupKey>| {
        let mut coming = coming.lock();
        coming.forget_before(config.spec.slot_at_ns(config.clock.now().0));
        coming.most_urgent(ready)
    };
    show_progress();
    let are_open = shares.follow(on_ready, use_new_shares, urgent).await;
    config.status.update(|state| {
        state.opened_keystores = None;
        state.are_keystores_locked = !are_open;
        state.starting_signers -= 1;
    });
}

fn client_head(head: &Head) -> validator_client::Head {
    let Head { slot, root, previous_dependent_root, current_dependent_root, is_optimistic } = *head;
    validator_client::Head {
        slot,
        block: root,
        previous_dependent_root,
        current_dependent_root,
        is_optimistic,
    }
}

impl Drop for OwnSigning {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// The built-in validator client's read-only view of the slashing protection database. The duty engine records a block or attestation in
/// the database once the cluster has agreed on it. The client may sign only those recorded messages.
///
/// The client must not record messages itself. A lagging beacon node could tell the client to attest in the wrong slot. If that attestation
/// were recorded, the database would refuse the validator's attestation in the correct slot.
#[derive(Debug)]
struct ClientPermits {
    ledger: CustodyHandle,
    shares: Option<Arc<OwnShares>>,
}

impl Permits for ClientPermits {
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Rejection>> {
        Box::pin(self.ledger.permit_to_sign(request))
    }

    fn sign_recorded<'a>(
        &'a self,
        messages: &'a [(GroupKey, Message)],
    ) -> BoxFuture<'a, BTreeMap<GroupKey, SignatureBytes>> {
        match &self.shares {
            Some(shares) => Box::pin(shares.sign_recorded(messages)),
            None => Box::pin(std::future::ready(BTreeMap::new())),
        }
    }
}

#[derive(Debug)]
struct ClientClock(Clock);

impl validator_client::Clock for ClientClock {
    fn now_ns(&self) -> i64 {
        self.0.now().0
    }

    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()> {
        Box::pin(self.0.until(time_ns))
    }
}

#[cfg(test)]
mod tests;
