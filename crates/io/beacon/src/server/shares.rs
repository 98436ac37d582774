//! Translates validator keys in requests and responses. The validator client knows only the public key of this node's key share (the *share
//! key*). The beacon chain knows only the validator's own public key (the *group key*).

use std::collections::{BTreeMap, BTreeSet};

use bls::ShareIndex;
use cluster::{GroupKey, ShareKey};
use serde_json::value::RawValue;

use super::ApiError;

/// Maps between this node's share keys and the validators' group keys. The validator client identifies a validator by its share key, and
/// the beacon chain by its group key.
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

    pub(crate) fn group_of(&self, share: &ShareKey) -> Option<GroupKey> {
        self.groups.get(share).copied()
    }

    pub fn share_of(&self, group: &GroupKey) -> Option<ShareKey> {
        self.shares.get(group).copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.shares.len()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &GroupKey> {
        self.shares.keys()
    }

    /// Translates a validator id for the beacon node: a share key becomes its group key, and other ids are unchanged.
    pub(crate) fn to_group_id(&self, id: &str) -> String {
        let key = id.parse().ok().and_then(|key| self.group_of(&ShareKey(key)));
        key.map_or_else(|| id.to_owned(), |group| group.to_string())
    }

    /// Detects a validator client that has another node's keystores. `ids` are the validator IDs in its request.
    ///
    /// Returns an error if they include the public key of another node's key share, and none of this node's. If they include both kinds, it
    /// only logs a warning.
    pub(crate) fn refuse_other_nodes_shares(&self, ids: &[String]) -> Result<(), ApiError> {
        let requested: Vec<ShareKey> = ids.iter().filter_map(|id| id.parse().ok()).map(ShareKey).collect();
        let Some((key, owner)) = requested.iter().find_map(|key| Some((key, self.others.get(key)?))) else {
            return Ok(());
        };
        let message = format!(
            "{key} is key share {owner}, which belongs to another node: the validator client has the wrong node's keystores"
        );
        if requested.iter().any(|key| self.groups.contains_key(key)) {
            tracing::warn!("{message}");
            return Ok(());
        }
        Err(ApiError::bad_request(message))
    }

    /// Replaces each validator public key at `path` in a beacon node's response with the public key of this node's share. The validator
    /// keys in `requested` are left unchanged, because the validator client used those keys in its request.
    ///
    /// The JSON is edited as text, because a parsed tree would take five times the memory. Unusual JSON, such as an object with a duplicate
    /// field, may thus keep a validator key. That is no security risk: the client may just not recognise the validator, as if the beacon
    /// node had omitted it.
    pub(crate) fn use_share_keys(
        &self,
        json: &mut Box<RawValue>,
        path: &[&str],
        requested: &BTreeSet<GroupKey>,
    ) {
        let text = json.get();
        let mut changed = String::with_capacity(text.len());
        let mut copied = 0;
        visit(json, path, &mut |key| {
            let group =
                serde_json::from_str(key.get()).ok().and_then(|key: String| key.parse().ok()).map(GroupKey);
            let wanted = group.filter(|group| !requested.contains(group));
            if let Some(share) = wanted.and_then(|group| self.share_of(&group)) {
                let start = key.get().as_ptr().addr() - text.as_ptr().addr();
                changed.push_str(&text[copied..start]);
                changed.push_str(&format!("\"{share}\""));
                copied = start + key.get().len();
            }
        });
        changed.push_str(&text[copied..]);
        *json = RawValue::from_string(changed).expect("only strings were replaced, by strings");
    }

    /// Parses `ids` as validator public keys, and returns the keys that belong to this cluster's validators. Other IDs are ignored.
    pub(crate) fn requested_groups(&self, ids: &[String]) -> BTreeSet<GroupKey> {
        let keys = ids.iter().filter_map(|id| id.parse().ok()).map(GroupKey);
        keys.filter(|group| self.shares.contains_key(group)).collect()
    }
}

/// Calls `found` for each value at a path of field names, in document order. If the path crosses an array, each of its objects is visited.
fn visit<'a>(json: &'a RawValue, path: &[&str], found: &mut impl FnMut(&'a RawValue)) {
    let Some((name, rest)) = path.split_first() else { return found(json) };
    let objects: Vec<&RawValue> = serde_json::from_str(json.get()).unwrap_or_else(|_| vec![json]);
    for object in objects {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(object.get()).unwrap_or_default();
        if let Some(field) = fields.get(*name) {
            visit(field, rest, found);
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;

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
        let translated = |text: &str, requested: &BTreeSet<GroupKey>| {
            let mut json = RawValue::from_string(text.to_owned()).expect("it is JSON");
            shares.use_share_keys(&mut json, &["data", "pubkey"], requested);
            json.get().to_owned()
        };
        let response = |key: &str| {
            format!(
                r#"{{"é": 1e400, "data": [{{"pubkey": "{key}"}}, 3, {{"pubkey":"{other}"}}, {{"pubkey":7}},
                {{"other":"{group}","pubkey":"{key}"}}, [{{"pubkey":"{group}"}}]], "pubkey":"{group}"}}"#
            )
        };
        let (of_group, of_share) = (response(&group.to_string()), response(&share.to_string()));
        assert_eq!(translated(&of_group, &BTreeSet::new()), of_share);
        let escaped = response(&group.to_string().replace('x', r"\u0078"));
        assert_eq!(translated(&escaped, &BTreeSet::new()), of_share);
        let requested = shares.requested_groups(&[group.to_string()]);
        assert_eq!(translated(&of_group, &requested), of_group, "requested by its group key");
        let deep = format!(r#"{{"data":{}{}}}"#, "[".repeat(100_000), "]".repeat(100_000));
        for without_keys in [r#"{"data":null}"#, "7", &deep] {
            assert_eq!(translated(without_keys, &BTreeSet::new()), without_keys);
        }
    }
}
