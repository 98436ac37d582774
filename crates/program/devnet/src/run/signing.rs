//! Starts and stops a devnet's validator clients and remote signers.

use std::sync::Arc;

use eth::Spec;
use tokio::net::TcpListener;

use super::files::{self, Files};
use super::nodes::Nodes;
use super::{Options, ports};
use crate::Error;
use crate::remote_signer::SigningServer;
use crate::vc::{UnsignedDataLog, ValidatorClient, ValidatorClientConfig};

pub(super) struct Signing {
    pub(super) clients: Vec<ValidatorClient>,
    signers: Vec<SigningServer>,
}

impl Signing {
    /// Starts validator clients and remote signers. Call it before the nodes start, since it sets their flags.
    ///
    /// # Errors
    /// There is no free port.
    pub(super) async fn start(
        options: &Options,
        files: &Files,
        nodes: &mut Nodes,
        spec: &Spec,
        unsigned_data: &Arc<UnsignedDataLog>,
    ) -> Result<Signing, Error> {
        let mut signing = Signing { clients: Vec::new(), signers: Vec::new() };
        for (node, shares) in files.take_shares().into_iter().enumerate() {
            let [client, own, remote] = options.signed_at(node).divide(node, shares);
            let others = own.into_iter().chain(remote.iter().cloned()).collect();
            if !remote.is_empty() {
                let address = ports::free(1)?[0];
                let failed = |why| Error::Listen { address, why };
                let listener = TcpListener::bind(address).await.map_err(failed)?;
                let signer = SigningServer::start(listener, None, remote, spec.clone()).map_err(failed)?;
                nodes.set_flag(node, "--web3signer-url", signer.url().as_str());
                signing.signers.push(signer);
            }
            // For validators with another signer, a client signs only exits.
            for (shares, only_exits) in [(client, false), (others, true)] {
                if !shares.is_empty() {
                    signing.clients.push(ValidatorClient::start(ValidatorClientConfig {
                        node: nodes.validator_api(node),
                        shares,
                        distributed: true,
                        builder: options.builder,
                        fee_recipient: files::FEE_RECIPIENT,
                        unsigned_data: Arc::clone(unsigned_data),
                        clock: None,
                        only_exits,
                    }));
                }
            }
        }
        Ok(signing)
    }

    /// Returns messages about any requests that the remote signers rejected.
    pub(super) fn problems(&self) -> Vec<String> {
        let tallies = self.signers.iter().flat_map(|signer| signer.tallies());
        let refused = tallies.filter(|(_, tally)| tally.refused > 0);
        refused
            .map(|(kind, tally)| format!("a remote signer rejected {} {kind} requests", tally.refused))
            .collect()
    }

    pub(super) async fn stop(self) {
        for client in self.clients {
            client.stop().await;
        }
    }
}
