//! Creates, verifies and merges the creator's and operators' wallet signatures on a definition (docs/protocol/wire.md 1.6).

use eth::{Address, Root};

use super::{Definition, OperatorEntry};
use crate::eip712::TypedMessage;
use crate::{Error, FormatVersion, Network, NodeKey, WalletSignature};

/// A wallet signature that a definition requires: the expected signer, the message to sign, and the signature found in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalletClaim<'a> {
    /// Which signature field of the cluster definition file this is: the creator's, or one of an operator's.
    pub what: WalletSignature,
    /// The address of the wallet that must sign `message`. `None` if the cluster definition file has no address for this signer, which is
    /// an error.
    pub wallet: Option<Address>,
    /// The EIP-712 message to sign.
    pub message: TypedMessage<'a>,
    /// The wallet's signature over `message`, as found in the cluster definition file. Empty if the wallet has not signed yet.
    pub signature: &'a [u8],
}

impl WalletClaim<'_> {
    /// Returns true if the signature was made with the wallet's own key. Signatures of a smart-contract wallet can only be verified by its
    /// contract.
    pub fn is_by_key(&self, chain_id: u64) -> bool {
        let is_by = |wallet| self.message.is_signed_by(wallet, chain_id, self.signature);
        self.wallet.is_some_and(is_by)
    }
}

impl Definition {
    /// Checks all wallet signatures. Versions before v1.3 have none to check.
    ///
    /// Rejects signatures of smart-contract wallets, which only an execution node can verify.
    ///
    /// # Errors
    /// [`Error::WalletSignature`] if a signature is missing or was made by another key. [`Error::UnknownNetwork`] if the network is
    /// unknown, because checking a signature needs the network's chain ID.
    pub fn check_signatures(&self) -> Result<(), Error> {
        let claims = self.wallet_claims();
        if claims.is_empty() {
            return Ok(());
        }
        let network = self.network().ok_or(Error::UnknownNetwork(self.fork_version))?;
        match claims.iter().find(|claim| !claim.is_by_key(network.chain_id)) {
            Some(claim) => Err(Error::WalletSignature { what: claim.what }),
            None => Ok(()),
        }
    }

    /// Returns the wallet signatures that this definition requires, whether or not they are present. Those of the operators come before the
    /// creator's.
    ///
    /// If any operator signs, all operators and the creator must sign. It is also valid for no operator to sign, for example if the cluster
    /// was created on one machine. The creator's signature is then optional, unless the definition has a creator address.
    pub fn wallet_claims(&self) -> Vec<WalletClaim<'_>> {
        let operators_sign = self.operators.iter().any(|operator| !operator.is_unsigned());
        let creator_signs =
            self.creator.address.address().is_some() || !self.creator.config_signature.is_empty();
        if self.version < FormatVersion::V1_3 || !(operators_sign || creator_signs) {
            return Vec::new();
        }
        let mut claims = Vec::new();
        if operators_sign {
            for (position, operator) in self.operators.iter().enumerate() {
                claims.extend(self.operator_claims(position, operator));
            }
        }
        if self.version >= FormatVersion::V1_4 {
            claims.push(WalletClaim {
                what: WalletSignature::Creator,
                wallet: self.creator.address.address(),
                message: TypedMessage::CreatorConfig(self.config_hash),
                signature: &self.creator.config_signature,
            });
        }
        claims
    }

    /// Stores a wallet signature in the field that `what` identifies. This changes the definition's hash: see [`Definition::with_hashes`].
    ///
    /// # Panics
    /// If `what` refers to an operator position that the definition does not have.
    pub fn put_signature(&mut self, what: WalletSignature, signature: Vec<u8>) {
        *match what {
            WalletSignature::Creator => &mut self.creator.config_signature,
            WalletSignature::OperatorConfig(position) => &mut self.operators[position].config_signature,
            WalletSignature::OperatorEnr(position) => &mut self.operators[position].enr_signature,
        } = signature;
    }

    /// Adds all signatures that the definition needs from `wallet`, and returns which ones were added. The list is empty if the wallet does
    /// not appear in the definition.
    ///
    /// The addresses and the stored config hash must be final, because the signatures cover them. Signing changes the definition hash, so
    /// call [`Definition::with_hashes`] after the last signature.
    pub fn sign(&mut self, network: &Network, wallet: &NodeKey) -> Vec<WalletSignature> {
        let address = wallet.public_key().address();
        let claims = self.wallet_claims();
        let own = claims.iter().filter(|claim| claim.wallet == Some(address));
        let signed: Vec<_> =
            own.map(|claim| (claim.what, claim.message.sign(network.chain_id, wallet))).collect();
        signed.iter().for_each(|(what, signature)| self.put_signature(*what, signature.to_vec()));
        signed.into_iter().map(|(what, _)| what).collect()
    }

    /// Takes over wallet signatures from another copy of the same definition, and returns which ones it took. The definition hash changes,
    /// as with [`Definition::sign`].
    ///
    /// A missing signature is always filled in. An existing one is replaced only if it fails verification and the copy's passes. A
    /// smart-contract wallet's signature cannot be verified offline, so it never replaces an existing one.
    ///
    /// # Errors
    /// [`Error::OtherDefinition`]: the copy differs in more than signatures. This definition is left unchanged.
    pub fn merge(&mut self, copy: &Definition, network: &Network) -> Result<Vec<WalletSignature>, Error> {
        if self.unsigned() != copy.unsigned() {
            return Err(Error::OtherDefinition);
        }
        let own = self.wallet_claims();
        let theirs = copy.wallet_claims();
        let is_better = |(own, theirs): &(&WalletClaim<'_>, &WalletClaim<'_>)| {
            let adds = own.signature.is_empty() && !theirs.signature.is_empty();
            adds || !own.is_by_key(network.chain_id) && theirs.is_by_key(network.chain_id)
        };
        let better: Vec<_> = own.iter().zip(&theirs).filter(is_better).map(|(_, theirs)| theirs).collect();
        for claim in &better {
            self.put_signature(claim.what, claim.signature.to_vec());
        }
        Ok(better.into_iter().map(|claim| claim.what).collect())
    }

    /// The definition without signatures.
    fn unsigned(&self) -> Definition {
        let mut definition = self.clone();
        definition.creator.config_signature.clear();
        for operator in &mut definition.operators {
            operator.config_signature.clear();
            operator.enr_signature.clear();
        }
        Definition { definition_hash: Root::ZERO, ..definition }
    }

    fn operator_message(&self) -> TypedMessage<'static> {
        if self.version <= FormatVersion::V1_3 {
            TypedMessage::LegacyConfig(self.config_hash)
        } else {
            TypedMessage::OperatorConfig(self.config_hash)
        }
    }

    fn operator_claims<'a>(&self, position: usize, operator: &'a OperatorEntry) -> [WalletClaim<'a>; 2] {
        let wallet = operator.address.address();
        let config = WalletClaim {
            what: WalletSignature::OperatorConfig(position),
            wallet,
            message: self.operator_message(),
            signature: &operator.config_signature,
        };
        let enr = WalletClaim {
            what: WalletSignature::OperatorEnr(position),
            wallet,
            message: TypedMessage::Enr(&operator.enr),
            signature: &operator.enr_signature,
        };
        [config, enr]
    }
}

impl OperatorEntry {
    fn is_unsigned(&self) -> bool {
        self.address.address().is_none() && self.config_signature.is_empty() && self.enr_signature.is_empty()
    }
}
