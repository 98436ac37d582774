//! Verifies that the operators and the creator have signed a cluster definition with their Ethereum wallets. Signatures from smart contract
//! wallets can be verified only if an execution node is given.

use anyhow::bail;
use cluster::{Definition, Error, Network, WalletClaim};
use eth::Address;
use staking::execution::ExecutionNode;

use crate::arguments::{Testnet, Wallets};
use crate::errors::Help;

pub(super) struct WalletVerifier {
    pub(super) network: Network,
    contracts: Option<ExecutionNode>,
}

impl WalletVerifier {
    /// Determines the definition's network. If an execution node is given, checks that it follows this network.
    pub(super) async fn new(definition: &Definition, wallets: &Wallets) -> anyhow::Result<WalletVerifier> {
        let network = network(definition, &wallets.testnet)?;
        let contracts = match &wallets.execution_client_rpc_endpoint {
            Some(url) => Some(ExecutionNode::connect(url.0.clone(), network.chain_id).await?),
            None => None,
        };
        Ok(WalletVerifier { network, contracts })
    }

    /// Creates a verifier that has no execution node. It only accepts signatures made with a wallet's private key, because verifying a
    /// smart contract wallet's signature needs an execution node.
    pub(super) fn of_keys(network: Network) -> WalletVerifier {
        WalletVerifier { network, contracts: None }
    }

    /// Returns true if `claim` holds a valid signature of its message by the wallet that it names. A smart-contract wallet's signature is
    /// only accepted if an execution node is configured to verify it.
    pub(super) async fn accepts(&self, claim: &WalletClaim<'_>) -> anyhow::Result<bool> {
        let Some(wallet) = claim.wallet else { return Ok(false) };
        if claim.signature.is_empty() || claim.is_by_key(self.network.chain_id) {
            return Ok(!claim.signature.is_empty());
        }
        let Some(node) = &self.contracts else { return Ok(false) };
        let digest = claim.message.digest(self.network.chain_id);
        Ok(node.is_signed_by_contract(wallet, &digest, claim.signature).await?)
    }

    /// Returns the help text for a signature that was not accepted.
    pub(super) fn advice(&self, claim: &WalletClaim<'_>) -> String {
        let name = |wallet: Address| format!("sign it with {wallet}");
        let sign = claim.wallet.map_or_else(|| "the definition specifies no wallet for it".to_owned(), name);
        match &self.contracts {
            _ if claim.signature.is_empty() => format!("is missing; {sign}"),
            Some(_) => format!(
                "was not made by the wallet's key, and no contract at that address accepts it; {sign}"
            ),
            None => format!(
                "was not made by the wallet's key; {sign}. To verify a smart-contract wallet, add --execution-client-rpc-endpoint with \
                 the URL of an execution client"
            ),
        }
    }
}

/// Checks the wallet signatures of a cluster definition's operators and creator.
///
/// If one operator has signed, all operators and the creator must have valid signatures. A definition that no operator has signed is also
/// accepted. In that case the creator's signature is checked only if the definition has a creator's address or signature. Old definition
/// formats lack some or all of these signatures.
pub(in crate::command) async fn require_signed(
    definition: &Definition,
    wallets: &Wallets,
) -> anyhow::Result<()> {
    let claims = definition.wallet_claims();
    let chain_id = network(definition, &wallets.testnet).map(|network| network.chain_id);
    // The execution node is needed only for smart-contract wallets.
    if claims.iter().all(|claim| chain_id.as_ref().is_ok_and(|chain_id| claim.is_by_key(*chain_id))) {
        return Ok(());
    }
    let verifier = WalletVerifier::new(definition, wallets).await?;
    for claim in &claims {
        if !verifier.accepts(claim).await? {
            bail!("{} {}", claim.what, verifier.advice(claim));
        }
    }
    Ok(())
}

/// Returns the Ethereum network that has the cluster definition's fork version: the custom one from the `--testnet-*` flags if it matches,
/// or else a built-in one.
pub(in crate::command) fn network(definition: &Definition, testnet: &Testnet) -> anyhow::Result<Network> {
    let reported =
        testnet.network().filter(|network| network.genesis_fork_version == definition.fork_version);
    reported
        .or_else(|| definition.network())
        .ok_or(Error::UnknownNetwork(definition.fork_version).into())
        .help("define the network with --testnet-fork-version and --testnet-chain-id")
}
