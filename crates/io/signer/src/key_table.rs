//! A table of the cluster's public keys, which the engine and the commands use to verify and combine signatures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bls::{
    Claim, GroupPublicKey, HashedMessage, Item, PartialSignature, PublicKey, ShareIndex, SharePublicKey,
    Signature,
};
use cluster::{GroupKey, Lock, ShareKey};
use custody::OwnSignature;
use duty::{Combination, Combine, Verification, Verify};
use eth::{Root, SignatureBytes};
use parking_lot::Mutex;

/// The maximum number of partial signatures that `KeyTable::trust` remembers as made by this process, so that `KeyTable::verify` can skip
/// them. A signature that has been evicted is verified like any other.
const MOST_OWN: usize = 16_384;

/// The capacity of the cache that keeps this node's partial signatures in decoded form, so that combining them with the peers' need not
/// decode them again. A full cache takes 3 MiB, including the hashed messages.
///
/// An entry is removed when it is used. If the peers' signatures reach the threshold without it, it stays until it is evicted. An evicted
/// signature is simply decoded again.
const MOST_DECODED: usize = 4_096;

/// The cluster's public keys, parsed once and then used to verify and combine partial signatures.
#[derive(Debug)]
pub struct KeyTable {
    threshold: u8,
    validators: BTreeMap<GroupKey, StoredKeys>,
    /// Partial signatures that this node has created or verified, cached as decoded curve points. Decoding is much of the cost of combining
    /// partial signatures, so the cache speeds that up.
    ///
    /// A cache hit must not replace verification. Entries are looked up by the signature's bytes alone, so an entry may be for another
    /// message or key share.
    decoded: Mutex<BTreeMap<SignatureBytes, Decoded>>,
    /// Signatures that this process has just created, with key shares that were checked against the lock. They need no verification.
    own: Mutex<BTreeSet<TrustedSignature>>,
}

/// A signature that needs no verification, because this process has just created it with a checked key share. The fields are the validator,
/// the share index, the signing root and the signature.
pub type TrustedSignature = (GroupKey, ShareIndex, Root, SignatureBytes);

/// One validator's public keys, which may be decoded lazily.
#[derive(Debug)]
struct StoredKeys {
    /// The encoded public keys of this validator's key shares, from a cluster lock that was verified at an earlier startup. They are
    /// decoded at the validator's first duty.
    shares: Vec<ShareKey>,
    decoded: OnceLock<Option<ValidatorKeys>>,
}

/// A partial signature, decoded from its bytes into a curve point, together with its hashed message. Both are cached so that combining
/// partial signatures need not compute them again.
#[derive(Debug)]
struct Decoded {
    signature: Signature,
    /// The signing root and its hash-to-curve point, cached because hashing takes as long as signing.
    message: Arc<(Root, HashedMessage)>,
}

#[derive(Debug)]
pub struct ValidatorKeys {
    /// The validator's public key as it appears on chain, as opposed to the public key of one share.
    pub group: GroupPublicKey,
    /// The public keys of the validator's key shares. Share indices start at 1, so share `i` is at `shares[i - 1]`.
    pub shares: Vec<SharePublicKey>,
}

impl KeyTable {
    pub fn validator_count(&self) -> usize {
        self.validators.len()
    }

    pub fn new(threshold: u8, validators: BTreeMap<GroupKey, ValidatorKeys>) -> KeyTable {
        let known = |keys| StoredKeys { shares: Vec::new(), decoded: OnceLock::from(Some(keys)) };
        let validators = validators.into_iter().map(|(group, keys)| (group, known(keys))).collect();
        KeyTable { threshold, validators, decoded: Mutex::default(), own: Mutex::default() }
    }

    /// Creates a table of the public keys in a cluster lock, and decodes each validator's keys only on first use. Nothing is validated
    /// here, so `lock` must be byte-identical to a cluster lock that was verified at an earlier startup.
    pub fn of_verified(lock: &Lock) -> KeyTable {
        let validators = lock.validators.iter().map(|validator| {
            let known = StoredKeys { shares: validator.shares.clone(), decoded: OnceLock::new() };
            (validator.group_key, known)
        });
        // A verified lock has no threshold above 255.
        let threshold = lock.definition.threshold as u8;
        KeyTable {
            threshold,
            validators: validators.collect(),
            decoded: Mutex::default(),
            own: Mutex::default(),
        }
    }

    pub fn has(&self, validator: &GroupKey) -> bool {
        self.validators.contains_key(validator)
    }

    fn keys(&self, validator: &GroupKey) -> Option<&ValidatorKeys> {
        let StoredKeys { shares, decoded } = self.validators.get(validator)?;
        let decode = || {
            let decode = |bytes| PublicKey::from_verified_bytes(bytes).ok();
            let shares = shares.iter().map(|share| decode(share.0.as_bytes()).map(SharePublicKey));
            Some(ValidatorKeys {
                group: decode(validator.0.as_bytes()).map(GroupPublicKey)?,
                shares: shares.collect::<Option<_>>()?,
            })
        };
        decoded.get_or_init(decode).as_ref()
    }

    /// Marks partial signatures that this process has created as trusted. The first time that `verify` sees one, it accepts it unchecked
    /// and removes the mark. Verifying costs more than signing, and the combined signature is verified in any case.
    pub fn trust(&self, signatures: impl IntoIterator<Item = TrustedSignature>) {
        let mut own = self.own.lock();
        for signature in signatures {
            if own.len() >= MOST_OWN {
                own.clear();
            }
            own.insert(signature);
        }
    }

    /// Caches a partial signature that this node has just created, and returns the signature's bytes. `share` is the index of the key share
    /// that signed.
    ///
    /// When the signature is later combined with the peers' signatures, the cache saves decoding it and hashing its message to the curve.
    /// The next `verify` of this signature also skips the BLS check, which costs more than signing (see [`trust`](KeyTable::trust)). Any
    /// later `verify` checks the signature normally.
    pub fn take_own(
        &self,
        OwnSignature { key, bytes, signature, message }: OwnSignature,
        share: ShareIndex,
    ) -> SignatureBytes {
        self.trust([(key, share, message.0, bytes)]);
        self.cache_decoded([(bytes, Decoded { signature, message })]);
        bytes
    }

    /// Caches partial signatures as curve points, so that their bytes need not be decoded again when they are combined into a full
    /// signature.
    fn cache_decoded(&self, signatures: impl IntoIterator<Item = (SignatureBytes, Decoded)>) {
        let mut decoded = self.decoded.lock();
        for (bytes, signature) in signatures {
            if decoded.len() >= MOST_DECODED {
                decoded.clear();
            }
            decoded.insert(bytes, signature);
        }
    }

    /// Whether `verify` would accept all items without any cryptography.
    pub fn are_trusted(&self, items: &[Verify]) -> bool {
        let own = self.own.lock();
        items.iter().all(|item| as_trusted(item).is_some_and(|signature| own.contains(&signature)))
    }

    /// Verifies signatures. Returns for each item whether it is valid.
    pub fn verify(&self, items: &[Verify]) -> Vec<bool> {
        let are_own: Vec<bool> = {
            let mut own = self.own.lock();
            items
                .iter()
                .map(|item| as_trusted(item).is_some_and(|signature| own.remove(&signature)))
                .collect()
        };
        let others: Vec<&Verify> =
            items.iter().zip(&are_own).filter(|(_, is_own)| !**is_own).map(|(item, _)| item).collect();
        let mut verdicts = self.verify_each(&others).into_iter();
        are_own.into_iter().map(|is_own| is_own || verdicts.next() == Some(true)).collect()
    }

    fn verify_each(&self, items: &[&Verify]) -> Vec<bool> {
        let claims: Vec<Option<Claim<'_>>> = items.iter().map(|item| self.claim(item)).collect();
        let known: Vec<Claim<'_>> = claims.iter().flatten().copied().collect();
        let mut verdicts = bls::verify_batch_with_hashes(&known, batch_seed()).into_iter();
        let mut messages = BTreeMap::new();
        let is_good = |(item, claim): (&&Verify, &Option<Claim<'_>>)| {
            let Some((signature, hashed)) = claim.and_then(|_| verdicts.next()?) else { return false };
            if item.share.is_some() {
                let root = item.signing_root;
                let message = Arc::clone(messages.entry(root).or_insert_with(|| Arc::new((root, hashed))));
                self.cache_decoded([(item.signature, Decoded { signature, message })]);
            }
            true
        };
        items.iter().zip(&claims).map(is_good).collect()
    }

    /// Returns the public key, signing root and signature needed to verify `item`, or `None` if the public key is unknown.
    fn claim<'a>(&'a self, item: &'a Verify) -> Option<Claim<'a>> {
        let keys = self.keys(&item.key)?;
        let key = match item.share {
            None => &keys.group.0,
            Some(share) => &keys.share(share)?.0,
        };
        Some(Claim { key, root: item.signing_root.0, signature: item.signature.as_bytes() })
    }

    /// Combines partial signatures, and verifies the results as each item demands. Each result lists the shares whose signatures are
    /// invalid.
    pub fn combine(&self, items: &[Combine]) -> Vec<Combination> {
        let shortcuts: Vec<Shortcut> = items.iter().map(|item| self.try_shortcut(item)).collect();
        let others =
            items.iter().zip(&shortcuts).filter(|(_, shortcut)| !matches!(shortcut, Shortcut::Taken(_)));
        let others: Vec<&Combine> = others.map(|(item, _)| item).collect();
        let mut verified = self.combine_and_verify(&others).into_iter();

        // Combining checks only the partials that it uses, so it might not name the one that disagrees. One search per job is enough to
        // blame a peer, and limits the work that a liar can cause.
        let mut may_search = true;
        let finish = |(item, shortcut)| match shortcut {
            Shortcut::Taken(signature) => {
                Some(Combination { signature: Some(signature), culprits: Vec::new() })
            }
            Shortcut::Disputed if std::mem::take(&mut may_search) => {
                Some(Combination { culprits: self.culprits(item), ..verified.next()? })
            }
            Shortcut::Disputed | Shortcut::NotAllowed => verified.next(),
        };
        items.iter().zip(shortcuts).filter_map(finish).collect()
    }

    fn try_shortcut(&self, item: &Combine) -> Shortcut {
        let Verification::IfAggregator { committee_length } = item.verification else {
            return Shortcut::NotAllowed;
        };
        if !(1..).zip(&item.partials).all(|(number, (share, _))| usize::from(share.number()) == number) {
            return Shortcut::NotAllowed;
        }

        let own = item.partials.iter().find_map(|(share, bytes)| {
            Some((bytes, PartialSignature::new(*share, self.decoded.lock().get(bytes)?.signature)))
        });

        let partials: Vec<_> = item.partials.iter().map(|(_, bytes)| bytes.as_bytes()).collect();
        let proof = bls::interpolate_unanimous(self.threshold, &partials, own.map(|(_, partial)| partial));
        let Some(proof) = proof.map(SignatureBytes) else { return Shortcut::Disputed };
        if eth::is_aggregator(committee_length, &proof) {
            return Shortcut::NotAllowed;
        }

        if let Some((bytes, _)) = own {
            self.decoded.lock().remove(bytes);
        }
        Shortcut::Taken(proof)
    }

    fn culprits(&self, item: &Combine) -> Vec<ShareIndex> {
        let Some(keys) = self.keys(&item.key) else { return Vec::new() };
        let is_wrong = |(share, bytes): &&(ShareIndex, SignatureBytes)| {
            let partial = PartialSignature::from_bytes(*share, bytes.as_bytes()).ok().zip(keys.share(*share));
            !partial.is_some_and(|(partial, key)| partial.verify(item.signing_root.as_bytes(), key))
        };
        item.partials.iter().filter(is_wrong).map(|(share, _)| *share).collect()
    }

    fn combine_and_verify(&self, items: &[&Combine]) -> Vec<Combination> {
        let parsed: Vec<Parsed<'_>> = items.iter().map(|item| self.parse_partials(item)).collect();
        let known: Vec<Item<'_>> = items
            .iter()
            .zip(&parsed)
            .filter_map(|(item, parsed)| {
                let keys = parsed.keys?;
                Some(Item {
                    key: &keys.group,
                    shares: &keys.shares,
                    root: item.signing_root.0,
                    hashed: parsed.message.as_deref().map(|(_, hashed)| hashed),
                    partials: &parsed.partials,
                })
            })
            .collect();
        let mut outcomes = bls::combine_batch(self.threshold, &known, batch_seed()).into_iter();
        let finish = |parsed: &Parsed<'_>| {
            let mut culprits = parsed.malformed.clone();
            let outcome = parsed.keys.and_then(|_| outcomes.next());
            let signature = outcome.and_then(|outcome| {
                culprits.extend(&outcome.culprits);
                outcome.signature.ok().map(|signature| SignatureBytes(signature.to_bytes()))
            });
            Combination { signature, culprits }
        };
        parsed.iter().map(finish).collect()
    }

    fn parse_partials(&self, item: &Combine) -> Parsed<'_> {
        let keys = self.keys(&item.key);
        let mut partials = Vec::new();
        let mut malformed = Vec::new();
        let mut message = None;
        for (share, bytes) in &item.partials {
            let known = self.decoded.lock().remove(bytes);
            let partial = known.as_ref().map(|known| PartialSignature::new(*share, known.signature));
            // The result is verified for the item's root, whatever this signature was made for.
            message =
                message.or(known.map(|known| known.message).filter(|message| message.0 == item.signing_root));
            match partial.map_or_else(|| PartialSignature::from_bytes(*share, bytes.as_bytes()), Ok) {
                Ok(partial) => partials.push(partial),
                Err(_) => malformed.push(*share),
            }
        }
        Parsed { keys, partials, malformed, message }
    }
}

impl ValidatorKeys {
    fn share(&self, share: ShareIndex) -> Option<&SharePublicKey> {
        self.shares.get(usize::from(share.number()) - 1)
    }
}

/// The result of trying to combine a selection proof without a pairing.
enum Shortcut {
    Taken(SignatureBytes),
    NotAllowed,
    /// The partial signatures lie on no single polynomial.
    Disputed,
}

fn as_trusted(item: &Verify) -> Option<TrustedSignature> {
    Some((item.key, item.share?, item.signing_root, item.signature))
}

struct Parsed<'a> {
    keys: Option<&'a ValidatorKeys>,
    partials: Vec<PartialSignature>,
    malformed: Vec<ShareIndex>,
    /// The item's signing root and its hash-to-curve point, if cached.
    message: Option<Arc<(Root, HashedMessage)>>,
}

/// Returns a fresh random seed for one batch verification. If a sender could predict the coefficients, it could make invalid signatures
/// cancel out.
pub fn batch_seed() -> [u8; 32] {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).expect("the operating system has randomness");
    seed
}
