//! Opens a shared value from the copies of its terms that the holders send.

use std::collections::BTreeMap;

use crate::bytes::xor_into;
use crate::operators::OperatorSet;
use crate::secrets::Secrets;

/// The value that more than `faults` operators have sent. One of them is honest, so the value is right.
pub(crate) fn agreed(copies: &BTreeMap<usize, Vec<u8>>, faults: usize) -> Option<&[u8]> {
    let count = |value: &[u8]| copies.values().filter(|copy| *copy == value).count();
    copies.values().map(Vec::as_slice).find(|value| count(value) > faults)
}

/// The copies of one value's terms that an operator has received, and its own.
pub(crate) struct Opening {
    operator: usize,
    faults: usize,
    terms: Vec<OperatorSet>,
    term_bytes: usize,
    senders: OperatorSet,
    /// For each term, the copy of each holder who has sent one.
    copies: BTreeMap<OperatorSet, BTreeMap<usize, Vec<u8>>>,
}

impl Opening {
    pub(crate) fn new(secrets: &Secrets, term_bytes: usize) -> Opening {
        Opening {
            operator: secrets.operator(),
            faults: secrets.generation().faults(),
            terms: secrets.generation().terms(),
            term_bytes,
            senders: OperatorSet::default(),
            copies: BTreeMap::new(),
        }
    }

    /// Takes all terms that the sender holds, in the order of their names. Only a sender's first message counts.
    pub(crate) fn add(&mut self, sender: usize, content: &[u8]) {
        if self.senders.contains(sender) {
            return;
        }
        self.senders = self.senders.with(sender);
        let held_terms = self.terms.iter().filter(|term| !term.contains(sender));
        for (term, copy) in held_terms.zip(content.chunks(self.term_bytes)) {
            self.copies.entry(*term).or_default().insert(sender, copy.to_vec());
        }
    }

    pub(crate) fn senders(&self) -> OperatorSet {
        self.senders
    }

    /// The value, as soon as every term is known.
    pub(crate) fn sum(&self) -> Option<Vec<u8>> {
        let mut sum = vec![0; self.term_bytes];
        for term in &self.terms {
            xor_into(&mut sum, self.known(*term)?);
        }
        Some(sum)
    }

    /// The senders of copies that differ from a known term.
    pub(crate) fn liars(&self) -> impl Iterator<Item = usize> {
        let mut liars = OperatorSet::default();
        for (term, copies) in &self.copies {
            let Some(known) = self.known(*term) else { continue };
            for (sender, copy) in copies {
                if copy != known {
                    liars = liars.with(*sender);
                }
            }
        }
        liars.iter()
    }

    /// The operator's own copy of a term, or else the copy on which f + 1 holders agree.
    fn known(&self, term: OperatorSet) -> Option<&[u8]> {
        let copies = self.copies.get(&term)?;
        if let Some(own) = copies.get(&self.operator) {
            return Some(own);
        }
        agreed(copies, self.faults)
    }
}
