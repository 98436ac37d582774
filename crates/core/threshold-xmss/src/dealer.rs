//! Makes leaves in the clear. The dealer sees the whole key.

use zeroize::Zeroizing;

use crate::batch::{
    BATCH_BYTES, BATCH_LEAVES, Batch, MASKED_BYTES, Place, ROW_BYTES, ROW_CHAINS, SALT_BYTES,
};
use crate::derive::Secret;
use crate::manifest::Manifest;
use crate::scheme::{Address, Parameter, STEPS};
use crate::seeds::{Seeds, term_key};
use crate::sponge::DIGEST_BYTES;

/// The dealing of one key. It lives only in memory, so a crash starts it over with new seeds and chains.
pub struct Dealer {
    pub(crate) seeds: Seeds,
    pub(crate) manifest: Manifest,
}

impl Dealer {
    pub fn new(parameter: [u8; DIGEST_BYTES], operators: u8, random: impl FnMut() -> [u8; 32]) -> Dealer {
        let manifest = Manifest { parameter: Parameter(parameter), bytes: Vec::new() };
        Dealer { seeds: Seeds::draw(operators, random), manifest }
    }

    /// Makes the next 16 leaves from fresh randomness, and adds them to the manifest.
    pub fn next_batch(&mut self, random: [u8; 32]) -> Vec<u8> {
        let (random, parameter) = (Secret(random), self.manifest.parameter);
        let (number, salt) = (self.manifest.batches(), random.derive("salt", &[]).0);
        let first = number * BATCH_LEAVES;

        let mut bytes = vec![0; BATCH_BYTES];
        bytes[..SALT_BYTES].copy_from_slice(&salt);
        let (rows, _) = bytes[SALT_BYTES..].as_chunks_mut::<ROW_BYTES>();

        let mut values = Zeroizing::new(vec![[0; DIGEST_BYTES]; BATCH_LEAVES as usize * ROW_CHAINS]);
        random.derive("chains", &[]).add_stream(0, values.as_flattened_mut());
        for step in 0..=STEPS {
            for (row, values) in rows.iter_mut().zip(values.as_chunks::<ROW_CHAINS>().0) {
                for (chain, value) in values.iter().enumerate() {
                    row[Place { chain, step }.range()].copy_from_slice(value);
                }
            }

            if step < STEPS {
                let address = |at| Address::Chain {
                    leaf: first + (at / ROW_CHAINS) as u32,
                    chain: at % ROW_CHAINS,
                    step,
                };
                values = parameter
                    .hash_all(values.iter().enumerate().map(|(at, value)| (address(at), &value[..])));
            }
        }

        for seed in self.seeds.masks.values() {
            let key = term_key(seed, &parameter, &salt);
            for (leaf, row) in (first..).zip(rows.iter_mut()) {
                key.add_stream(leaf, &mut row[..MASKED_BYTES]);
            }
        }

        let batch = Batch { number, bytes };
        self.manifest.push(&batch);
        batch.bytes
    }
}
