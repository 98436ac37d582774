//! The creator's side of cluster setup. It invites the other operators, and sends each the cluster parameters and the node list.

mod gathering;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{Definition, Enr, NodeKey, NodePublicKey, OperatorName};
use error_help::Explanation;
use net::{HostConfig, PeerId, peers};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::clock::unix_now;
use store::names;
use tokio::sync::mpsc;

use super::invitation::{self, Secret};
use super::message::Member;
use super::{AgreedDefinition, ClusterParams, Connection, Invitation, failed, listed, peer_addresses, saved};
use crate::Error;

/// The setup state of the operator who creates a cluster. The cluster parameters, the invitations and the nodes that have joined are saved
/// on disk, so they survive a restart.
pub struct Creator {
    path: PathBuf,
    key: NodeKey,
    saved: Saved,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    #[serde(rename = "terms")]
    params: ClusterParams,
    /// How long an invitation is valid, in seconds.
    valid_for: u32,
    /// The invited operators, in order. The first has operator index 1, because the cluster's creator is operator 0.
    #[serde(rename = "others")]
    invitees: Vec<InvitedOperator>,
    /// This node's ENR, addresses and nickname, as sent to the other operators. Set once all invited operators have joined the new cluster.
    me: Option<Member>,
    is_accepted: bool,
    /// Whether all invitees have also confirmed the definition, so that the key ceremony can start.
    is_agreed: bool,
    /// The reason why setup was aborted, if it was.
    stopped: Option<String>,
    /// The indices of the operators who know that setup was aborted.
    #[serde(default)]
    informed: BTreeSet<u8>,
}

/// The cluster creator's record of one invitation to the new cluster, and of the operator's node that has used it, if any.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct InvitedOperator {
    /// The invitation's secret, in hex.
    secret: String,
    expires: u32,
    /// The node that has joined the new cluster with this invitation. `None` if the invitation has not been used yet.
    member: Option<Member>,
}

impl Creator {
    /// Loads the saved setup progress of the creator, the operator who starts a new cluster and invites the others. Returns `None` if
    /// `directory` has none.
    ///
    /// # Errors
    /// The saved files cannot be read.
    pub fn load(directory: &Path) -> Result<Option<Creator>, Error> {
        let path = directory.join(names::FIRST_OPERATOR);
        let Some(saved) = saved::load(&path)? else { return Ok(None) };
        Ok(Some(Creator { path, key: saved::node_key(directory)?, saved }))
    }

    /// Starts setting up a cluster with these parameters, and saves the state in `directory`.
    ///
    /// # Errors
    /// The parameters are invalid, or the directory cannot be written.
    pub fn create(directory: &Path, params: ClusterParams, valid_for: Duration) -> Result<Creator, Error> {
        params.check().map_err(failed)?;
        let key = saved::node_key(directory)?;
        let valid_for = u32::try_from(valid_for.as_secs()).unwrap_or(u32::MAX);
        let others = (1..params.nodes).map(|_| InvitedOperator::new(valid_for)).collect();
        let saved = Saved {
            params,
            valid_for,
            invitees: others,
            me: None,
            is_accepted: false,
            is_agreed: false,
            stopped: None,
            informed: BTreeSet::new(),
        };
        let creator = Creator { path: directory.join(names::FIRST_OPERATOR), key, saved };
        creator.save()?;
        Ok(creator)
    }

    pub fn params(&self) -> &ClusterParams {
        &self.saved.params
    }

    /// Returns true if another operator has joined, and so knows the cluster parameters.
    pub fn has_members(&self) -> bool {
        self.saved.invitees.iter().any(|invitee| invitee.member.is_some())
    }

    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    /// Returns the cluster definition that the operators are asked to confirm, or `None` until all have joined. It is available before the
    /// others confirm, and even if setup is then aborted.
    ///
    /// # Errors
    /// The saved setup state, such as a node's ENR, is invalid.
    pub fn agreement(&self, connection: &Connection) -> Result<Option<AgreedDefinition>, Error> {
        let Some((definition, members)) = self.definition()? else { return Ok(None) };
        let invitations = self.saved.invitees.iter().zip(1..).map(|(invitee, operator)| {
            let operator = PeerIndex(operator);
            Ok((operator, self.invitee_key(operator, invitee)?.public_key()))
        });
        Ok(Some(AgreedDefinition {
            definition,
            network: self.saved.params.network().map_err(failed)?,
            peers: peer_addresses(&members, PeerIndex(0)),
            relays: connection.relays.clone(),
            invitations: invitations.collect::<Result<_, Error>>()?,
        }))
    }

    /// Returns the reason why setup was aborted for all operators, if it was.
    pub fn stopped(&self) -> Option<&str> {
        self.saved.stopped.as_deref()
    }

    /// Records in this node's saved state on disk that the setup of the new cluster was aborted during the key ceremony. Returns the error
    /// to show to this operator.
    pub fn end(&mut self, why: &str) -> Error {
        self.saved.stopped = Some(why.to_owned());
        self.save().err().unwrap_or_else(|| ended(why, &[]))
    }

    /// Deletes the saved state of an aborted setup, but keeps the node's key.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn forget(self) -> Result<(), Error> {
        saved::remove(&self.path)
    }

    /// The invited operators, each with its operator index in the new cluster. The indices start at 1, because the cluster's creator is
    /// operator 0.
    fn invitees(&self) -> impl Iterator<Item = (PeerIndex, &InvitedOperator)> {
        (1..=u8::MAX).map(PeerIndex).zip(&self.saved.invitees)
    }

    /// Returns an invitee's display name, including the nickname that its node sent.
    fn name(&self, operator: PeerIndex) -> OperatorName {
        let member = self.saved.invitees[usize::from(operator.0) - 1].member.as_ref();
        OperatorName::at(operator.0).nickname(member.map_or("", |member| &member.nickname))
    }

    fn save(&self) -> Result<(), Error> {
        saved::save(&self.path, &self.saved)
    }

    fn renew_expired(&mut self) -> Result<(), Error> {
        let valid_for = self.saved.valid_for;
        let expired =
            self.saved.invitees.iter_mut().filter(|invitee| invitee.member.is_none() && invitee.is_expired());
        let mut is_changed = false;
        for invitee in expired {
            *invitee = InvitedOperator::new(valid_for);
            is_changed = true;
        }
        if is_changed { self.save() } else { Ok(()) }
    }

    fn invitee_key(&self, operator: PeerIndex, invitee: &InvitedOperator) -> Result<NodeKey, Error> {
        Ok(invitation::key(&self.key.public_key(), operator, &invitee.secret()?))
    }

    fn network(&self, connection: &Connection, refused: mpsc::Sender<PeerId>) -> Result<HostConfig, Error> {
        let peer =
            |index, public_key| net::PeerConfig { index, public_key, addresses: Vec::new(), name: None };
        let mut known = vec![peer(PeerIndex(0), self.key.public_key())];
        for (invitee, operator) in self.saved.invitees.iter().zip(1..) {
            let operator = PeerIndex(operator);
            known.push(peer(operator, self.invitee_key(operator, invitee)?.public_key()));
        }
        Ok(HostConfig {
            key: self.key.clone(),
            me: PeerIndex(0),
            peers: known,
            listen: connection.listen.iter().copied().map(net::tcp_address).collect(),
            external: peers::external(&connection.external)?,
            relays: peers::relays(&connection.relays),
            limits: net::Limits::default(),
            refused: Some(refused),
            subprotocol: None,
        })
    }

    fn invitations(
        &self,
        me: &Member,
        connection: &Connection,
    ) -> Result<BTreeMap<PeerIndex, Invitation>, Error> {
        let free = self.saved.invitees.iter().zip(1..).filter(|(invitee, _)| invitee.member.is_none());
        let invitation = |(invitee, operator): (&InvitedOperator, u8)| {
            let invitation = Invitation {
                creator: self.key.public_key(),
                operator: PeerIndex(operator),
                expires: invitee.expires,
                params_hash: self.saved.params.hash(),
                addresses: me.addresses.clone(),
                relays: connection.relays.clone(),
                secret: invitee.secret()?,
            };
            Ok((PeerIndex(operator), invitation))
        };
        free.map(invitation).collect()
    }

    /// Builds the cluster definition, and returns it with every node's ENR, addresses and nickname, in operator order. Returns `None` until
    /// all invited operators have joined.
    fn definition(&self) -> Result<Option<(Definition, Vec<Member>)>, Error> {
        let others = self.saved.invitees.iter().map(|invitee| invitee.member.clone());
        let Some(members) = std::iter::once(self.saved.me.clone()).chain(others).collect::<Option<Vec<_>>>()
        else {
            return Ok(None);
        };
        super::definition(&self.saved.params, &members).map(|definition| Some((definition, members)))
    }
}

/// Builds the error shown to the operator who is creating the cluster when setup was aborted for everyone. `uninformed` lists the operators
/// that this node could not notify.
fn ended(why: &str, uninformed: &[OperatorName]) -> Error {
    let rest = match uninformed {
        [] => String::new(),
        _ => format!(" This node could not notify {}, so please tell them yourself.", listed(uninformed)),
    };
    failed(format!(
        "{why}. No keys were generated.{rest} To start over, run `phalanx up --new` with the cluster configuration"
    ))
}

impl InvitedOperator {
    fn new(valid_for: u32) -> InvitedOperator {
        let mut secret = Secret::default();
        saved::fill(&mut secret);
        let now = u32::try_from(unix_now()).unwrap_or(u32::MAX);
        InvitedOperator {
            secret: const_hex::encode(secret),
            expires: now.saturating_add(valid_for),
            member: None,
        }
    }

    fn secret(&self) -> Result<Secret, Error> {
        const_hex::decode_to_array(&self.secret)
            .map_err(|_| failed(Explanation::new("a saved invitation is corrupt").help("start over")))
    }

    fn is_expired(&self) -> bool {
        u64::from(self.expires) <= unix_now()
    }

    fn key(&self) -> Option<NodePublicKey> {
        Some(self.member.as_ref()?.record.parse::<Enr>().ok()?.public_key)
    }
}
