//! Knows which of a key's batches are intact on disk. Any peer can supply the others.

use eth::Root;

use crate::batch::Batch;
use crate::host::Host;
use crate::manifest::Manifest;
use crate::scheme::Parameter;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Unchecked,
    Intact,
    Missing,
}

pub(crate) struct Stock {
    key: usize,
    pub(crate) manifest: Manifest,
    batches: Vec<State>,
    intact: u32,
    /// The next batch that the scan of the disk reads.
    scanned: u32,
    /// Where the next download starts, so that peers are asked for different batches.
    requested: u32,
}

impl Stock {
    pub(crate) fn new(key: usize, manifest: Manifest) -> Stock {
        let batches = vec![State::Unchecked; manifest.batches() as usize];
        Stock { key, manifest, batches, intact: 0, scanned: 0, requested: 0 }
    }

    /// Returns `None` if the disk lacks the manifest with this hash.
    pub(crate) fn open(key: usize, parameter: Parameter, hash: Root, host: &mut impl Host) -> Option<Stock> {
        let manifest = Manifest { parameter, bytes: host.read_manifest(key)? };
        (manifest.hash() == hash).then(|| Stock::new(key, manifest))
    }

    pub(crate) fn intact(&self) -> u32 {
        self.intact
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.intact == self.manifest.batches()
    }

    /// Reads and checks a batch. A damaged one counts as missing from then on.
    pub(crate) fn read(&mut self, number: u32, host: &mut impl Host) -> Option<Batch> {
        self.batches.get(number as usize)?;
        let batch = host.read_batch(self.key, number).and_then(|bytes| self.manifest.check(number, bytes));
        self.set(number, if batch.is_some() { State::Intact } else { State::Missing });
        batch
    }

    /// The batch must have the manifest's hash and root.
    pub(crate) fn write<H: Host>(&mut self, batch: &Batch, host: &mut H) -> Result<(), H::Error> {
        host.write_batch(self.key, batch.number, &batch.bytes)?;
        self.set(batch.number, State::Intact);

        if self.is_whole() { host.sync(self.key) } else { Ok(()) }
    }

    /// Checks up to `most` more batches on disk. Returns false if the scan has ended.
    pub(crate) fn scan(&mut self, most: u32, host: &mut impl Host) -> bool {
        let due = self.scanned..self.manifest.batches().min(self.scanned + most);
        self.scanned = due.end;

        for number in due.clone() {
            self.read(number, host);
        }
        !due.is_empty()
    }

    pub(crate) fn scan_again(&mut self) {
        if self.scanned == self.manifest.batches() {
            self.scanned = 0;
        }
    }

    /// Returns the first number and the count of the next missing batches in a row.
    pub(crate) fn next_missing(&mut self, most: u32) -> Option<(u32, u32)> {
        let all = if self.is_whole() { 0 } else { self.manifest.batches() };
        let is_missing = |number: &u32| self.batches[*number as usize] == State::Missing;

        let first = (self.requested..all).chain(0..self.requested.min(all)).find(is_missing)?;
        let count = (first..all.min(first + most)).take_while(is_missing).count() as u32;
        self.requested = first + count;
        Some((first, count))
    }

    fn set(&mut self, number: u32, state: State) {
        let before = std::mem::replace(&mut self.batches[number as usize], state);
        self.intact = self.intact + u32::from(state == State::Intact) - u32::from(before == State::Intact);
    }
}
