//! Requests which of the cluster's validators have attested in an epoch, for the engine's doppelganger check.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::Input;
use eth::{Epoch, ValidatorIndex};

use super::ChainClient;

impl ChainClient {
    pub(crate) async fn liveness(self, epoch: Epoch) -> Input {
        let live = self.live_validators(epoch).await.inspect_err(|error| {
            tracing::error!(
                topic = "ledger", %error, %epoch,
                "the beacon node does not tell whether another client votes with these keys, so this node does not sign. \
                 Some beacon nodes have to be started with a flag for it. If you are sure that all other clients are \
                 stopped, start with --doppelganger-epochs 0"
            );
        });
        Input::Liveness { epoch, live: live.ok() }
    }

    async fn live_validators(&self, epoch: Epoch) -> Result<BTreeSet<GroupKey>, beacon::Error> {
        let keys: Vec<_> = self.config.fee_recipients.keys().map(|key| key.0).collect();
        let known = self.config.client.validators_by_pubkey(&keys).await?.into_iter();
        let known: BTreeMap<ValidatorIndex, GroupKey> =
            known.map(|validator| (validator.index, GroupKey(validator.pubkey))).collect();
        if known.is_empty() {
            return Ok(BTreeSet::new());
        }
        let indices: Vec<ValidatorIndex> = known.keys().copied().collect();
        let is_live = self.config.client.liveness(epoch, &indices).await?;
        Ok(known
            .into_iter()
            .filter(|(index, _)| is_live.get(index) == Some(&true))
            .map(|(_, key)| key)
            .collect())
    }
}
