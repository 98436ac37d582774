//! Fetches the beacon chain data, such as the deposit and withdrawal queues, that is needed to show validator statuses, forecast exits and
//! check wallet transactions.

use std::collections::BTreeSet;

use beacon::api::ValidatorStatus;
use cluster::{GroupKey, Lock};
use futures::future::join_all;
use store::DataDirectory;
use store::clock::unix_now;

use super::facts::Facts;
use super::requests::{Action, Checked, Named, Request};
use crate::Error;
use crate::chain_view::{ChainView, Endpoints};

impl ChainView {
    /// Finds any validators of the chain, in the order of `names`.
    ///
    /// # Errors
    /// No beacon node responds, or one of the validators is not on chain.
    pub async fn find(&self, names: &[Named]) -> Result<Vec<beacon::api::Validator>, String> {
        let id = |name: &Named| match name {
            Named::Key(key) => key.0.to_string(),
            Named::Index(index) => index.to_string(),
        };
        let found = self
            .client
            .validators_by_id(names.iter().map(id).collect())
            .await
            .map_err(|error| error.to_string())?;

        let find = |name: &Named| {
            let is_it = |it: &&beacon::api::Validator| {
                [Named::Key(GroupKey(it.pubkey)), Named::Index(it.index)].contains(name)
            };
            found.iter().find(is_it).cloned().ok_or_else(|| format!("{name} is not on chain"))
        };
        names.iter().map(find).collect()
    }

    /// Returns the execution layer's chain ID.
    ///
    /// # Errors
    /// The network is not built in, and the beacon node reports none or a wrong one.
    pub async fn chain_id(&self, lock: &Lock) -> Result<u64, String> {
        let mut facts = self.facts();
        if lock.definition.network().is_none() {
            facts.read_pace(&self.client).await;
        }
        super::requests::chain_id(lock, &facts)
    }

    /// Returns a `Facts` snapshot of the chain with only the cluster's validators filled in. The chain's queues, such as the pending
    /// deposits, are not read.
    pub fn facts(&self) -> Facts {
        Facts::new(self.spec.clone(), self.validators.clone(), unix_now())
    }

    /// Fetches the facts needed to determine the lifecycle stage of each validator in the lock.
    pub async fn facts_for_stages(&self, lock: &Lock) -> Facts {
        let mut facts = self.facts();
        facts.read_pace(&self.client).await;
        facts.read_deposits(&self.client, lock).await;
        facts.read_withdrawals(&self.client).await;
        if facts.validators.values().any(|known| known.status > ValidatorStatus::ActiveOngoing) {
            facts.read_consolidations(&self.client).await;
            facts.read_sync_committees(&self.client).await;
        }
        facts
    }

    /// Fetches the beacon chain data, such as the exit queue, needed to estimate when validators would exit and when their stake would be
    /// paid out.
    pub async fn facts_for_exits(&self) -> Facts {
        let mut facts = self.facts();
        facts.read_for_exits(&self.client).await;
        facts
    }
}

impl Request {
    /// Checks that the beacon chain would process this request, and returns the transactions to send.
    ///
    /// Each beacon node is asked separately. At least one beacon node must have a recent head. All that have one must pass the check and
    /// yield the same transactions.
    ///
    /// A beacon node that is unreachable or behind normally just adds a warning. For a top-up or consolidation it is an error: wrong data
    /// about the receiving validator would lose the funds, and the missing beacon node may be the only honest one.
    ///
    /// # Errors
    ///
    /// Returns a message that explains why the request must not be sent.
    pub async fn check_on_chain(
        &self,
        endpoints: &Endpoints,
        lock: &Lock,
        data: &DataDirectory,
    ) -> Result<Checked, String> {
        let send = |url: &url::Url| {
            self.facts(Endpoints { urls: vec![url.clone()], ..endpoints.clone() }, lock, data)
        };
        let mut allowed = Vec::new();
        let mut failures = Vec::new();
        for response in join_all(endpoints.urls.iter().map(send)).await {
            match response {
                Ok(Ok(facts)) => allowed.push(self.check(lock, &facts)?),
                Ok(Err(stale)) => failures.push(stale),
                Err(error) => failures.push(error.to_string()),
            }
        }
        let mut allowed = allowed.into_iter();
        let Some(mut first) = allowed.next() else {
            return Err(format!("no beacon node has a recent, verified head: {}", failures.join("; ")));
        };
        if allowed.any(|other| (other.chain_id, &other.transactions) != (first.chain_id, &first.transactions))
        {
            return Err(
                "the beacon nodes disagree about these validators: find out which one is correct".to_owned()
            );
        }
        // A lie about the target loses the money, and the beacon node that is unheard may be the honest one.
        if matches!(self.action, Action::TopUp(_) | Action::Consolidate(_)) {
            if !failures.is_empty() {
                return Err(format!(
                    "every beacon node must confirm where these funds go, but some could not: {}. Try again when they are synced, or \
                     list only working beacon nodes that you trust with --beacon-node",
                    failures.join("; ")
                ));
            }
            if endpoints.urls.iter().collect::<BTreeSet<_>>().len() == 1 {
                first.notes.push(
                    "Warning: only one beacon node confirmed this. Before sending, check on a block explorer that the receiving \
                     validator is on chain and has the withdrawal address above."
                        .to_owned(),
                );
            }
        }
        first.notes.extend(
            failures.iter().map(|why| format!("Warning: a beacon node could not confirm this: {why}.")),
        );
        Ok(first)
    }

    /// Fetches from one beacon node the chain state needed to check `self.action`, such as a top-up or a withdrawal. The inner error means
    /// that the beacon node's head is unknown, outdated or optimistic.
    async fn facts(
        &self,
        endpoint: Endpoints,
        lock: &Lock,
        data: &DataDirectory,
    ) -> Result<Result<Facts, String>, Error> {
        let chain = ChainView::fetch(endpoint, lock, data).await?;
        let client = &chain.client;
        let mut facts = chain.facts();
        if !facts.has_fresh_head(client).await {
            return Ok(Err(format!("{}: {}", client.endpoints().concat(), facts.problems.concat())));
        }
        // Only an operator has the keys by which the cluster's validators are known from Izar on. The owner names them by index.
        let is_owner = !chain.has_bls() && store::pq_keys::keys(data).is_empty();
        let has_sources = matches!(self.action, Action::Consolidate(_));
        let is_wanted = |validator: &beacon::api::Validator| {
            let in_lock = |credentials| {
                (0..lock.validators.len()).any(|position| lock.is_withdrawal(position, &credentials))
            };
            has_sources || validator.details.withdrawal_credentials.is_some_and(in_lock)
        };

        if has_sources || is_owner && matches!(self.action, Action::Withdraw(_) | Action::Exit) {
            let id = |name: &Named| match name {
                Named::Key(key) => key.0.to_string(),
                Named::Index(index) => index.to_string(),
            };
            for named in client.validators_by_id(self.validators.iter().map(id).collect()).await? {
                if is_wanted(&named) && facts.validators.values().all(|known| known.index != named.index) {
                    facts.validators.insert(GroupKey(named.pubkey), named);
                }
            }
        }

        match self.action {
            Action::Compound => {
                facts.read_pace(client).await;
                facts.read_top_ups(client).await;
            }
            Action::TopUp(_) => {
                facts.read_pace(client).await;
                facts.read_deposits(client, lock).await;
            }
            Action::Withdraw(_) | Action::Exit => facts.read_for_exits(client).await,
            Action::Consolidate(_) => {
                facts.read_pace(client).await;
                facts.read_withdrawals(client).await;
                facts.read_consolidations(client).await;
                facts.read_top_ups(client).await;
            }
        }
        Ok(Ok(facts))
    }
}
