//! What a keeper does by itself, one short step at a time. Only a VRF tree takes long.

use super::Ceremony;
use crate::dealer::Dealer;
use crate::host::Host;
use crate::messages::KeyReport;
use crate::record::{Failure, KeyRecord, Outcome, Roots};
use crate::stock::Stock;

/// The batches that one step makes or reads.
const STEP_BATCHES: u32 = 8;

/// How soon the next call of [`Ceremony::work`] is useful.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    /// After the next response, or when the operator may have confirmed the code.
    Idle,
    /// It is checking the stock of finished keys.
    Slow,
    Now,
}

impl<H: Host> Ceremony<H> {
    pub fn work(&mut self) -> Result<Pace, H::Error> {
        if !self.is_unfinished() {
            return Ok(if self.restore_vrf_tree()? || self.scan() { Pace::Slow } else { Pace::Idle });
        }

        let has_worked = match self.record.is_confirmed {
            false => self.confirm()?,
            true => {
                self.compare()?
                    || self.audit()?
                    || self.scan()
                    || self.compute_roots()?
                    || self.deal()?
                    || self.make_jointly()?
                    || self.complete()?
            }
        };
        Ok(if has_worked { Pace::Now } else { Pace::Idle })
    }

    fn confirm(&mut self) -> Result<bool, H::Error> {
        let code = self.record.unconfirmed_code();
        if code.is_none() || code != self.host.confirmed_code() {
            return Ok(false);
        }

        (self.record.is_confirmed, self.pairing) = (true, None);
        self.save().map(|()| true)
    }

    fn scan(&mut self) -> bool {
        self.stocks.values_mut().any(|stock| stock.scan(STEP_BATCHES, &mut self.host))
    }

    fn deal(&mut self) -> Result<bool, H::Error> {
        let (terms, key) = (&self.record.terms, self.record.keys.len());
        if terms.plan.dealer != Some(self.record.me) || key == terms.plan.validators.len() {
            return Ok(false);
        }

        let (parameter, operators, batches) = (self.parameter(key), terms.operators, terms.plan.batches());
        let mut dealer =
            self.dealer.take().unwrap_or_else(|| Dealer::new(parameter.0, operators, || self.host.random()));
        for number in (dealer.manifest.batches()..batches).take(STEP_BATCHES as usize) {
            let batch = dealer.next_batch(self.host.random());
            self.host.write_batch(key, number, &batch)?;
        }

        if dealer.manifest.batches() < batches {
            self.dealer = Some(dealer);
            return Ok(true);
        }

        let Dealer { seeds, manifest } = dealer;
        self.host.write_manifest(key, &manifest.bytes)?;
        self.host.sync(key)?;

        self.record.keys.push(KeyRecord {
            manifest: manifest.hash(),
            seeds: seeds.commitment(),
            roots: None,
            passed: None,
        });
        self.secrets.seeds.push(seeds);
        self.stocks.insert(key, Stock::new(key, manifest));
        self.save().map(|()| true)
    }

    /// The key whose stock is whole, and whose roots are still unknown.
    pub(super) fn key_without_roots(&self) -> Option<usize> {
        let whole = self.stocks.iter().filter(|(_, stock)| stock.is_whole());
        whole.map(|(key, _)| *key).find(|key| self.record.keys[*key].roots.is_none())
    }

    fn compute_roots(&mut self) -> Result<bool, H::Error> {
        let Some(key) = self.key_without_roots() else { return Ok(false) };
        let vrf_root = self.compute_vrf_tree(key)?;

        self.host.sync(key)?;
        self.record.keys[key].roots =
            Some(Roots { public_key: self.stocks[&key].manifest.public_key(), vrf_root });
        self.save().map(|()| true)
    }

    /// Fails if a peer has failed or has another key. Begins the audit of a key once all peers have the same statement on disk.
    fn compare(&mut self) -> Result<bool, H::Error> {
        if let Some((peer, _)) =
            self.reports.iter().find(|(_, report)| matches!(report.outcome, Outcome::Failed(_)))
        {
            return self.fail(Failure::PeerFailed(*peer)).map(|()| true);
        }

        for key in 0..self.record.keys.len() {
            let Some(own) = self.record.keys[key].statement() else { continue };
            let statement = |peer| self.report_on(peer, key).and_then(|report| report.statement);

            if let Some(peer) = self.peers().find(|peer| statement(*peer).is_some_and(|theirs| theirs != own))
            {
                return self.fail(Failure::DifferentKey(peer)).map(|()| true);
            }
            if !self.audits.contains_key(&key) && self.peers().all(|peer| statement(peer).is_some()) {
                self.begin_audit(key);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn audit(&mut self) -> Result<bool, H::Error> {
        for (key, audit) in &mut self.audits {
            if audit.search_next() {
                return Ok(true);
            }

            let Some((openings, stock)) =
                audit.ripe().and_then(|round| audit.openings(round)).zip(self.stocks.get_mut(key))
            else {
                continue;
            };
            // A damaged batch is downloaded again, and the round waits for it.
            let batches = openings.iter().map(|opening| stock.read(opening.batch(), &mut self.host));
            let Some(batches) = batches.collect::<Option<Vec<_>>>() else { continue };

            let openings = Vec::from_iter(openings.into_iter().zip(batches));
            if let Err(failure) = audit.open(&openings, &self.secrets.seeds[*key], &stock.manifest.tree()) {
                return self.fail(failure).map(|()| true);
            }

            if let Some(passed) = audit.passed() {
                self.record.keys[*key].passed = Some(passed);
                self.save()?;
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Once all keepers have passed all keys, nobody needs the dealer's other seeds or the audit's terms.
    fn complete(&mut self) -> Result<bool, H::Error> {
        if !self.has_passed(self.record.me) || !self.peers().all(|peer| self.has_passed(peer)) {
            return Ok(false);
        }

        self.record.outcome = Outcome::Complete;
        self.record
            .keys
            .iter_mut()
            .filter_map(|key| key.passed.as_mut())
            .for_each(|passed| passed.randomizers.clear());
        self.secrets.seeds = self.secrets.seeds.iter().map(|seeds| seeds.of(self.record.me)).collect();
        self.audits.clear();
        self.save().map(|()| true)
    }

    pub(super) fn has_passed(&self, operator: u8) -> bool {
        self.all_keys(operator, |report| report.has_passed)
    }

    /// Whether an operator has every key with this keeper's statement, and its report on each passes the test.
    pub(super) fn all_keys(&self, operator: u8, test: impl Fn(&KeyReport) -> bool) -> bool {
        (0..self.record.terms.plan.validators.len()).all(|key| {
            let own = self.record.keys.get(key).and_then(KeyRecord::statement);
            self.report_on(operator, key)
                .is_some_and(|report| own.is_some() && report.statement == own && test(&report))
        })
    }

    pub(super) fn report_on(&self, operator: u8, key: usize) -> Option<KeyReport> {
        if operator != self.record.me {
            return self.reports.get(&operator)?.keys.get(key).copied();
        }

        let record = self.record.keys.get(key)?;
        let has_stock = self.stocks.get(&key).is_some_and(Stock::is_whole);
        Some(KeyReport { statement: record.statement(), has_passed: record.passed.is_some(), has_stock })
    }
}
