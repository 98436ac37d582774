//! Verifies the signatures in a block from Izar on.

use eth::izar::XmssSignature;

use super::super::super::contents::XmssParts;
use super::super::super::rejection::Rejection;
use super::super::ChainState;
use super::{Arrival, BlockChecks, BlockClaims};

impl ChainState {
    pub(crate) fn xmss_checks(
        &mut self,
        Arrival { at_ns, signed, content, .. }: &Arrival<'_>,
        claims: &BlockClaims,
        (parts, signature): (&XmssParts, &XmssSignature),
    ) -> Result<BlockChecks, Rejection> {
        let proposer = signed.proposal().proposer_index();

        let mut aggregates = Vec::new();
        for ((aggregate, claim), signatures) in
            content.aggregates.iter().zip(&claims.aggregates).zip(&parts.signatures)
        {
            let (voters, root) =
                (self.xmss_voters(aggregate), claim.as_ref().map(|it| it.root).unwrap_or_default());
            let mut holds = voters.len() == signatures.len();
            for (voter, signature) in voters.into_iter().zip(signatures) {
                holds &= self.verify_xmss(*at_ns, voter, root, signature)?;
            }
            aggregates.push(holds);
        }

        Ok(BlockChecks {
            block: self.verify_xmss(*at_ns, proposer, claims.block.root, signature)?,
            randao: self.is_reveal(proposer, signed.slot(), &parts.reveal),
            aggregates,
            exits: Vec::new(),
            sync: false,
            payload_votes: Vec::new(),
        })
    }
}
