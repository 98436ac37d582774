//! Translates between share keys and group keys in requests and answers.

use std::collections::{BTreeMap, BTreeSet};

use bls::ShareIndex;
use cluster::{GroupKey, ShareKey};
use eth::PublicKeyBytes;
use serde_json::Value;

use super::ApiError;

/// This node's shares: the validator client knows a validator by its share key, the beacon chain by its group key.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    groups: BTreeMap<ShareKey, GroupKey>,
    shares: BTreeMap<GroupKey, ShareKey>,
    others: BTreeMap<ShareKey, ShareIndex>,
}

impl FromIterator<(GroupKey, ShareKey)> for Shares {
    fn from_iter<I: IntoIterator<Item = (GroupKey, ShareKey)>>(pairs: I) -> Self {
        let shares: BTreeMap<GroupKey, ShareKey> = pairs.into_iter().collect();
        let groups = shares.iter().map(|(group, share)| (*share, *group)).collect();
        Shares { groups, shares, others: BTreeMap::new() }
    }
}

impl Shares {
    /// Adds the share keys of the cluster's other nodes, so that keystores given to the wrong node are recognised.
    pub fn with_others(self, others: impl IntoIterator<Item = (ShareKey, ShareIndex)>) -> Shares {
        Shares { others: others.into_iter().collect(), ..self }
    }

    /// The validator behind a share key of this node.
    fn group_of(&self, share: &ShareKey) -> Option<GroupKey> {
        self.groups.get(share).copied()
    }

    /// This node's share key of a validator.
    pub fn share_of(&self, group: &GroupKey) -> Option<ShareKey> {
        self.shares.get(group).copied()
    }

    /// How many validators the cluster has.
    pub(crate) fn len(&self) -> usize {
        self.shares.len()
    }

    /// The cluster's validators.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &GroupKey> {
        self.shares.keys()
    }

    /// A validator id for the beacon node: a share key becomes its group key. Other ids stay unchanged.
    pub(crate) fn to_group_id(&self, id: &str) -> String {
        let key = id.parse().ok().and_then(|key| self.group_of(&ShareKey(key)));
        key.map_or_else(|| id.to_owned(), |group| group.to_string())
    }

    /// Returns an error if the ids contain share keys of other nodes and none of this one: the validator client has the
    /// wrong keystores. If some are right, it only logs a warning.
    pub(crate) fn refuse_other_nodes_shares(&self, ids: &[String]) -> Result<(), ApiError> {
        let asked: Vec<ShareKey> = ids.iter().filter_map(|id| id.parse().ok()).map(ShareKey).collect();
        let Some((key, owner)) = asked.iter().find_map(|key| Some((key, self.others.get(key)?))) else {
            return Ok(());
        };
        let message = format!(
            "{key} belongs to share {owner}, which is another node's: the validator client has \
                               keystores of the wrong node"
        );
        if asked.iter().any(|key| self.groups.contains_key(key)) {
            tracing::warn!("{message}");
            return Ok(());
        }
        Err(ApiError::bad_request(message))
    }

    /// Replaces group keys by share keys, in each `entry` the value at `pointer`. Keys in `requested` stay: the client
    /// asked for them as group keys.
    pub(crate) fn use_share_keys(
        &self,
        entries: &mut [Value],
        pointer: &str,
        requested: &BTreeSet<GroupKey>,
    ) {
        for entry in entries {
            let Some(Value::String(text)) = entry.pointer_mut(pointer) else { continue };
            let Ok(group) = text.parse::<PublicKeyBytes>().map(GroupKey) else { continue };
            if let Some(share) = self.share_of(&group).filter(|_| !requested.contains(&group)) {
                *text = share.to_string();
            }
        }
    }

    /// The ids that are group keys of this cluster.
    pub(crate) fn requested_groups(&self, ids: &[String]) -> BTreeSet<GroupKey> {
        let keys = ids.iter().filter_map(|id| id.parse().ok()).map(GroupKey);
        keys.filter(|group| self.shares.contains_key(group)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_translated_both_ways_and_the_rest_stays() {
        let [group, share, other] = [1, 2, 3].map(|byte| PublicKeyBytes([byte; 48]));
        let shares: Shares = [(GroupKey(group), ShareKey(share))].into_iter().collect();
        assert_eq!(
            shares.to_group_id(&share.to_string().to_uppercase().replace("0X", "0x")),
            group.to_string()
        );
        assert_eq!(shares.to_group_id(&group.to_string()), group.to_string());
        assert_eq!(shares.to_group_id("17"), "17");
        let entry = |key: PublicKeyBytes| serde_json::json!({ "validator": { "pubkey": key } });
        let mut entries = [entry(group), entry(other), serde_json::json!({ "validator": 3 })];
        shares.use_share_keys(&mut entries, "/validator/pubkey", &BTreeSet::new());
        assert_eq!(entries, [entry(share), entry(other), serde_json::json!({ "validator": 3 })]);
        let mut entries = [entry(group)];
        shares.use_share_keys(
            &mut entries,
            "/validator/pubkey",
            &shares.requested_groups(&[group.to_string()]),
        );
        assert_eq!(entries, [entry(group)], "requested by its group key");
    }
}
