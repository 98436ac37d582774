//! Checks that a registration for the Izar fork (EIP-8483) would do what the owner expects, and builds its transactions.
//!
//! The contract accepts almost anything, and the beacon chain silently ignores or misapplies the rest. A wrong registration cannot be
//! corrected after the fork.

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::{Validator, ValidatorStatus};
use beacon::client::{PendingConsolidation, PqRegistration};
use cluster::words::eth;
use cluster::{FULL_DEPOSIT, GroupKey, Lock, shown_address};
use diagnosis::pq_keys::Registration;
use diagnosis::validator_status::CredentialKind;
use eth::{Address, ValidatorIndex};
use futures::future::try_join_all;
use store::DataDirectory;
use threshold_xmss::{Key, registration};

use super::requests::{Checked, Named};
use super::rules::{MAX_STAKE, sum};
use super::transaction::Transaction;
use crate::chain_view::{ChainView, Endpoints};

const GWEI_PER_ETH: u64 = 1_000_000_000;
const MAX_STAKE_AFTER_IZAR: u64 = 8_192 * GWEI_PER_ETH;

#[derive(Clone, Copy, Debug)]
pub enum PqAction {
    /// `None` keeps the limit that is registered already, or else that of the validator's credentials.
    Register {
        max_balance_eth: Option<u16>,
    },
    Consolidate(Named),
}

pub struct PqRequest {
    pub action: PqAction,
    pub validators: Vec<Named>,
    /// The cluster's keys for each validator, oldest first, each with the reason why it may not be relied on yet.
    pub keys: BTreeMap<GroupKey, Vec<(Key, Option<String>)>>,
}

/// What one beacon node says.
struct Seen {
    chain_id: u64,
    /// The named validators, and then the target of a consolidation.
    validators: Vec<Validator>,
    /// The registrations by these validators, and into them. `None` if the beacon node does not list them.
    registrations: Option<Vec<PqRegistration>>,
    /// The stake that other consolidations will bring each of these validators, by source.
    incoming: BTreeMap<(ValidatorIndex, ValidatorIndex), u64>,
}

impl PqRequest {
    /// # Errors
    /// A beacon node is unreachable or outdated, two disagree, or the request would not take effect as meant.
    pub async fn check_on_chain(
        &self,
        endpoints: &Endpoints,
        lock: &Lock,
        data: &DataDirectory,
    ) -> Result<Checked, String> {
        let ask =
            |url: &url::Url| self.ask(Endpoints { urls: vec![url.clone()], ..endpoints.clone() }, lock, data);
        let mut views = try_join_all(endpoints.urls.iter().map(ask))
            .await
            .map_err(|why| format!("{why}. Every beacon node must confirm a registration, so list only working ones with --beacon-node"))?;

        // A beacon node without the route still confirms the validators.
        let listed = views
            .iter()
            .find(|seen| seen.registrations.is_some())
            .map(|seen| (seen.registrations.clone(), seen.incoming.clone()));
        for seen in views.iter_mut().filter(|seen| seen.registrations.is_none()) {
            (seen.registrations, seen.incoming) = listed.clone().unwrap_or((None, seen.incoming.clone()));
        }

        let mut all = views.iter().map(|seen| self.check(seen)).collect::<Result<Vec<_>, _>>()?.into_iter();
        let first = all.next().ok_or("no beacon node is set")?;
        if all.any(|other| (other.chain_id, &other.transactions) != (first.chain_id, &first.transactions)) {
            return Err(
                "the beacon nodes disagree about these validators: find out which one is correct".to_owned()
            );
        }
        Ok(first)
    }

    async fn ask(&self, endpoint: Endpoints, lock: &Lock, data: &DataDirectory) -> Result<Seen, String> {
        let chain = ChainView::fetch(endpoint, lock, data).await.map_err(|error| error.to_string())?;
        let (client, mut facts) = (&chain.client, chain.facts());
        if !facts.has_fresh_head(client).await {
            return Err(format!("{}: {}", client.endpoints().concat(), facts.problems.concat()));
        }

        let target = if let PqAction::Consolidate(target) = self.action { Some(target) } else { None };
        let validators = chain.find(&Vec::from_iter(self.validators.iter().copied().chain(target))).await?;
        let indices = BTreeSet::from_iter(validators.iter().map(|validator| validator.index));

        let concerns = |entry: &PqRegistration| {
            indices.contains(&entry.validator_index) || indices.contains(&entry.target_index)
        };
        // Only a beacon node that lacks the route leaves them unknown. A timeout must not hide a limit that consolidations rely on.
        let registrations = match client.pq_registrations().await {
            Ok(all) => Some(Vec::from_iter(all.iter().filter(concerns))),
            Err(error) if error.has_rejection() || error.is_not_found() => None,
            Err(error) => return Err(error.to_string()),
        };

        let pending = client.pending_consolidations().await.map_err(|error| error.to_string())?;
        let pending = pending
            .iter()
            .map(|PendingConsolidation { source_index, target_index }| (*source_index, *target_index));
        let registered =
            registrations.iter().flatten().map(|entry| (entry.validator_index, entry.target_index));
        let moves = Vec::from_iter(
            pending.chain(registered).filter(|(source, target)| source != target && indices.contains(target)),
        );

        let mut incoming = BTreeMap::new();
        if !moves.is_empty() {
            let sources =
                chain.find(&Vec::from_iter(moves.iter().map(|(source, _)| Named::Index(*source)))).await?;
            incoming.extend(moves.into_iter().zip(sources.iter().map(stake)));
        }
        Ok(Seen { chain_id: chain.chain_id(lock).await?, validators, registrations, incoming })
    }

    fn check(&self, seen: &Seen) -> Result<Checked, String> {
        let mut indices = BTreeSet::new();
        if let Some(twice) = seen.validators.iter().find(|validator| !indices.insert(validator.index)) {
            return Err(format!("validator {} is listed twice", twice.index));
        }

        let (named, target) = seen.validators.split_at(self.validators.len());
        let mut checked = Checked { chain_id: seen.chain_id, transactions: Vec::new(), notes: Vec::new() };
        match self.action {
            PqAction::Register { max_balance_eth } => {
                named.iter().try_for_each(|validator| {
                    self.register(seen, validator, max_balance_eth, &mut checked)
                })?;
            }
            PqAction::Consolidate(_) => self.consolidate(seen, named, &target[0], &mut checked)?,
        }
        Ok(checked)
    }

    fn register(
        &self,
        seen: &Seen,
        validator: &Validator,
        max_balance_eth: Option<u16>,
        checked: &mut Checked,
    ) -> Result<(), String> {
        let (index, from, present) = (validator.index, owner(validator)?, seen.registration(validator.index));
        let key = match self
            .keys
            .get(&GroupKey(validator.pubkey))
            .and_then(|keys| keys.iter().rfind(|(_, why_not)| why_not.is_none()).or(keys.last()))
        {
            None => {
                return Err(format!(
                    "this node has no complete post-quantum key for validator {index}: see `phalanx pq-keys`"
                ));
            }
            Some((_, Some(why))) => {
                return Err(format!("the key of validator {index} cannot be registered yet: it is {why}"));
            }
            Some((key, None)) => key,
        };

        let threshold =
            max_balance_eth.or(present.and_then(|entry| entry.sweep_threshold.try_into().ok())).unwrap_or(0);
        seen.require_room(validator, threshold.into(), &[])?;

        if seen.registrations.is_none() && max_balance_eth.is_none() {
            checked.notes.push(format!(
                "This beacon node lists no registrations. If validator {index} was registered with --max-balance, repeat that flag, or the limit is reset."
            ));
        }

        let pq_data = [key.public_key.0, key.vrf_root.0].concat();
        match present {
            Some(entry) if entry.pq_data[..] == pq_data && entry.sweep_threshold == u64::from(threshold) => {
                checked.notes.push(format!("Validator {index} has registered this key already, and needs no transaction."));
                return Ok(());
            }
            Some(_) => checked.notes.push(replaces(index)),
            None if seen.registrations.is_none() => checked.notes.push(format!(
                "No beacon node lists the registrations, so it is unknown whether this replaces one of validator {index}."
            )),
            None => {}
        }

        let data = registration::register(key, seen.chain_id, threshold)
            .ok_or_else(|| format!("the key of validator {index} was made for another network"))?;
        checked.transactions.push(transaction(validator, from, data));
        Ok(())
    }

    fn consolidate(
        &self,
        seen: &Seen,
        sources: &[Validator],
        target: &Validator,
        checked: &mut Checked,
    ) -> Result<(), String> {
        let (into, address) = (target.index, owner(target)?);
        if seen.registrations.is_none() {
            return Err("no beacon node lists the registrations, so the target cannot be checked. Use one that does, after Heze".to_owned());
        }

        let own = self
            .keys
            .get(&GroupKey(target.pubkey))
            .into_iter()
            .flatten()
            .filter(|(_, why_not)| why_not.is_none());
        let own = Vec::from_iter(own.map(|(key, _)| (key.public_key, key.vrf_root)));
        let entry = seen.registration(into).filter(|entry| {
            Registration::of(&entry.pq_data[..40], &entry.pq_data[40..], true, own.iter().copied())
                == Registration::Final
        });
        let Some(entry) = entry.filter(|_| target.status == ValidatorStatus::ActiveOngoing) else {
            return Err(format!(
                "validator {into} must be active, and registered with this cluster's key and VRF root: see `phalanx pq-keys`"
            ));
        };
        seen.require_room(target, entry.sweep_threshold, sources)?;

        for source in sources {
            let (index, from, present) = (source.index, owner(source)?, seen.registration(source.index));
            if from != address {
                let [from, address] = [from, address].map(shown_address);
                return Err(format!(
                    "validator {into} withdraws to {address}, but validator {index} to {from}. The stake would change its owner"
                ));
            }
            if source.status != ValidatorStatus::ActiveOngoing {
                return Err(format!("validator {index} is not active yet"));
            }
            if let Some((other, _)) = seen.incoming.keys().find(|(_, to)| *to == index) {
                return Err(format!(
                    "validator {other} consolidates into validator {index}, and would be exited"
                ));
            }

            if present.is_some_and(|entry| entry.target_index == into) {
                checked.notes.push(format!(
                    "Validator {index} consolidates into validator {into} already, and needs no transaction."
                ));
            } else {
                checked.notes.extend(present.map(|_| replaces(index)));
                checked.transactions.push(transaction(
                    source,
                    from,
                    registration::consolidate(&source.pubkey, &target.pubkey),
                ));
            }
        }

        checked.notes.push(format!(
            "At the Izar fork, these validators exit, and their stake moves to validator {into}."
        ));
        Ok(())
    }
}

impl Seen {
    fn registration(&self, index: ValidatorIndex) -> Option<&PqRegistration> {
        self.registrations.as_ref()?.iter().find(|entry| entry.validator_index == index)
    }

    /// At the fork, a source is exited even if its stake does not fit (`apply_consolidation`).
    fn require_room(
        &self,
        target: &Validator,
        threshold_eth: u64,
        sources: &[Validator],
    ) -> Result<(), String> {
        let mut stakes = BTreeMap::from_iter(sources.iter().map(|source| (source.index, stake(source))));
        stakes.extend(
            self.incoming
                .iter()
                .filter(|((_, to), _)| *to == target.index)
                .map(|((from, _), gwei)| (*from, *gwei)),
        );

        let compounds = target
            .details
            .withdrawal_credentials
            .is_some_and(|it| CredentialKind::of(&it) == CredentialKind::Compounding);
        let limit = match threshold_eth.saturating_mul(GWEI_PER_ETH) {
            gwei @ FULL_DEPOSIT..=MAX_STAKE_AFTER_IZAR => gwei,
            _ if compounds => MAX_STAKE,
            _ => FULL_DEPOSIT,
        };

        let needed = sum(stakes.values().copied().chain([target.balance]));
        if stakes.is_empty() || needed <= limit {
            return Ok(());
        }
        Err(format!(
            "validator {} can hold {} ETH after Izar, but would have {} ETH with its consolidations. The rest would leave the chain. \
             Register it with a higher --max-balance first",
            target.index,
            eth(limit),
            eth(needed)
        ))
    }
}

/// Rewards above the effective balance are paid out if they do not fit, which loses nothing.
fn stake(validator: &Validator) -> u64 {
    validator
        .details
        .effective_balance
        .map_or(validator.balance, |effective| effective.min(validator.balance))
}

fn owner(validator: &Validator) -> Result<Address, String> {
    let index = validator.index;
    if validator.status > ValidatorStatus::ActiveOngoing {
        return Err(format!("validator {index} is exiting or has exited"));
    }

    let address = validator.details.withdrawal_credentials.as_ref().and_then(cluster::withdrawal_address);
    address.ok_or_else(|| {
        format!("validator {index} has no withdrawal address, and only that address can register a key")
    })
}

fn replaces(index: ValidatorIndex) -> String {
    format!(
        "Warning: this replaces the registration of validator {index}. Unless the new one is finalized before Izar, neither counts."
    )
}

fn transaction(validator: &Validator, from: Address, data: Vec<u8>) -> Transaction {
    Transaction {
        validator: GroupKey(validator.pubkey),
        from: Some(from),
        to: registration::CONTRACT,
        deposit: None,
        data,
    }
}

#[cfg(test)]
mod tests {
    use beacon::api::Details;
    use eth::{Epoch, PublicKeyBytes, Slot};
    use threshold_xmss::{PublicKey, VrfRoot};

    use super::*;

    fn validator(index: u8, owner: u8) -> Validator {
        let withdrawal_credentials = Some(cluster::withdrawal_credentials(Address([owner; 20]), false));
        Validator {
            index: ValidatorIndex(index.into()),
            pubkey: PublicKeyBytes([index; 48]),
            status: ValidatorStatus::ActiveOngoing,
            balance: FULL_DEPOSIT + 5,
            activation_epoch: Some(Epoch(0)),
            details: Details {
                withdrawal_credentials,
                effective_balance: Some(FULL_DEPOSIT),
                ..Details::default()
            },
        }
    }

    /// Validator 2 consolidates into validator 1, which has room for two sources.
    fn consolidation(change: impl FnOnce(&mut Seen, &mut PqRegistration)) -> Result<usize, String> {
        let key = Key {
            validator: PublicKeyBytes([1; 48]),
            public_key: PublicKey([7; 40]),
            vrf_root: VrfRoot([7; 40]),
            proof: Vec::new(),
        };
        let [target, source] = [1, 2].map(ValidatorIndex);
        let request = PqRequest {
            action: PqAction::Consolidate(Named::Index(target)),
            validators: vec![Named::Index(source)],
            keys: [(GroupKey(key.validator), vec![(key, None)])].into(),
        };

        let mut entry = PqRegistration {
            validator_index: target,
            pq_data: [7; 80],
            target_index: target,
            sweep_threshold: 97,
            slot: Slot(1),
        };
        let validators = vec![validator(2, 9), validator(1, 9)];
        let mut seen =
            Seen { chain_id: 1, validators, registrations: Some(Vec::new()), incoming: BTreeMap::new() };
        change(&mut seen, &mut entry);

        seen.registrations.iter_mut().for_each(|all| all.push(entry));
        request.check(&seen).map(|checked| checked.transactions[0].data.len())
    }

    #[test]
    fn a_consolidation_that_would_fail_silently_is_refused() {
        fn others(seen: &mut Seen, count: u64, into: u64) {
            seen.incoming.extend(
                (5..5 + count).map(|from| ((ValidatorIndex(from), ValidatorIndex(into)), FULL_DEPOSIT)),
            );
        }
        assert_eq!(consolidation(|seen, _| others(seen, 1, 1)), Ok(128));

        for (result, reason) in [
            (consolidation(|seen, _| others(seen, 2, 1)), "can hold 97 ETH"),
            (consolidation(|_, entry| entry.sweep_threshold = 0), "can hold 32 ETH"),
            (consolidation(|_, entry| entry.sweep_threshold = 9_000), "can hold 32 ETH"),
            (consolidation(|_, entry| entry.pq_data[79] = 0), "this cluster's key and VRF root"),
            (
                consolidation(|_, entry| entry.validator_index = ValidatorIndex(4)),
                "this cluster's key and VRF root",
            ),
            (consolidation(|seen, _| seen.validators[0] = validator(2, 8)), "change its owner"),
            (consolidation(|seen, _| seen.validators[0] = validator(1, 9)), "listed twice"),
            (
                consolidation(|seen, _| seen.validators[1].status = ValidatorStatus::ActiveExiting),
                "is exiting",
            ),
            (consolidation(|seen, _| others(seen, 1, 2)), "validator 5 consolidates into validator 2"),
            (consolidation(|seen, _| seen.registrations = None), "cannot be checked"),
        ] {
            assert!(result.as_ref().is_err_and(|why| why.contains(reason)), "{reason}: {result:?}");
        }
    }
}
