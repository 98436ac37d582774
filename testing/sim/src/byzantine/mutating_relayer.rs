//! Forwards others' partial signatures with altered fields that no signature covers, in its own or their name, so that honest
//! ones seem not to match.

use std::collections::BTreeMap;

use bls::ShareIndex;
use duty::{Duty, PartialSet, Signed};
use eth::{CommitteeIndex, ValidatorIndex};

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Times that it forwards the signatures of one process and duty. Otherwise two relayers would never stop.
const TIMES: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct MutatingRelayer {
    relayed: BTreeMap<(Duty, usize), u32>,
}

impl Program for MutatingRelayer {
    fn send(&mut self, _context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        out.push(Delivery { to, after_ms: 0, packet });
    }

    fn receive(&mut self, context: &mut Context<'_>, from: usize, packet: &Packet, out: &mut Vec<Delivery>) {
        let Packet::Partials(set) = packet else { return };
        let times = self.relayed.entry((set.duty, from)).or_default();
        *times += 1;
        if *times > TIMES {
            return;
        }
        let mutated = mutate(context, set.clone());
        let peers = context.peers.iter();
        out.extend(peers.map(|to| Delivery {
            to: *to,
            after_ms: 0,
            packet: Packet::Partials(mutated.clone()),
        }));
    }
}

fn mutate(context: &mut Context<'_>, mut set: PartialSet) -> PartialSet {
    let claims_own = context.random.one_in(2);
    let own = ShareIndex::new(context.me as u8 + 1);
    for partial in set.partials.values_mut() {
        if let (true, Some(own)) = (claims_own, own) {
            partial.share = own;
        }
        match &mut partial.signed {
            Signed::Attestation { validator, committee, .. } => {
                *validator = Some(ValidatorIndex(7));
                *committee = CommitteeIndex(committee.0 + 1);
            }
            Signed::CommitteeSelection { validator, .. } | Signed::SyncSelection { validator, .. } => {
                validator.0 += 1;
            }
            Signed::SyncMessage { validator, .. } => validator.0 += 1,
            _ => {}
        }
    }
    set
}
