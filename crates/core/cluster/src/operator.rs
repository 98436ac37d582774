//! The operators of a cluster and their nodes.

use bls::ShareIndex;

use crate::{Definition, Enr, Error, NodePublicKey};

/// A cluster operator, identified by the ENR and public key of the node that they run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    pub enr: Enr,
    pub public_key: NodePublicKey,
}

impl Definition {
    /// The operators' nodes in order. The node at position `i` is peer `i` and holds share `i + 1`. No two have the
    /// same key.
    ///
    /// # Errors
    /// [`Error::Enr`]: a record is invalid. [`Error::SameNode`]: two operators have the same key.
    pub fn nodes(&self) -> Result<Vec<Operator>, Error> {
        let mut nodes: Vec<Operator> = Vec::with_capacity(self.operators.len());
        for (position, entry) in self.operators.iter().enumerate() {
            let enr: Enr = entry.enr.parse().map_err(|problem| Error::Enr { operator: position, problem })?;
            let public_key = enr.public_key;
            if let Some(first) = nodes.iter().position(|node| node.public_key == public_key) {
                return Err(Error::SameNode { first, second: position });
            }
            nodes.push(Operator { enr, public_key });
        }
        Ok(nodes)
    }

    /// Returns the signing threshold, after checking that it is high enough to prevent two conflicting signatures.
    ///
    /// # Errors
    /// [`Error::Threshold`]: the threshold is too low, or higher than the number of nodes. [`Error::NoOperators`]: the definition has no
    /// operators.
    pub fn signing_threshold(&self) -> Result<u8, Error> {
        let nodes = self.operators.len();
        let minimum = qbft::minimum_threshold(nodes);
        if nodes == 0 {
            return Err(Error::NoOperators);
        }
        match u8::try_from(self.threshold) {
            Ok(threshold) if (minimum..=nodes).contains(&usize::from(threshold)) => Ok(threshold),
            _ => Err(Error::Threshold { threshold: self.threshold, nodes, minimum }),
        }
    }

    /// Returns the share index of the node with this key, which is its operator's position plus one.
    ///
    /// # Errors
    /// [`Error::NotAnOperator`]: the key does not belong to this cluster. Other errors are those of [`Definition::nodes`].
    pub fn share_index(&self, node: &NodePublicKey) -> Result<ShareIndex, Error> {
        self.nodes()?
            .iter()
            .position(|operator| operator.public_key == *node)
            .and_then(|position| ShareIndex::new(u8::try_from(position + 1).ok()?))
            .ok_or_else(|| Error::NotAnOperator(node.to_string()))
    }
}
