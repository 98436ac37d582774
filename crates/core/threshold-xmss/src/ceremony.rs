//! One keeper's part in making the keys of a plan, and in keeping their stock whole afterwards.
//!
//! ```text
//! pair ─► the operator confirms the code ─┬─► exchange seeds ─► make the batches ─┬─► compute the roots ─► audit ─► complete
//!                                         └─► a dealer makes them ─► download ────┘
//! ```
//!
//! The keeper saves each result before it tells a peer. So it can crash at any moment, and the network may lose or repeat anything.

mod exchange;
mod handover;
mod joint;
mod progress;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

pub use self::progress::{Progress, Stage};
pub use self::work::Pace;
use crate::audit::Audit;
use crate::dealer::Dealer;
use crate::derive::Secret;
use crate::host::Host;
use crate::joint::Making;
use crate::messages::{Report, Topic, json};
use crate::pairing::Pairing;
use crate::plan::Terms;
use crate::record::{Failure, Outcome, Record, Secrets};
use crate::registration::possession_message;
use crate::scheme::Parameter;
use crate::seeds::Drawn;
use crate::session::Ephemeral;
use crate::stock::Stock;

/// Call [`Ceremony::work`] while it has work. For each peer, send it a [`Ceremony::query`], which it gives to [`Ceremony::respond`], and
/// pass the result to [`Ceremony::receive`]. Without a dealer, also pass [`Ceremony::take_messages`] to the peers' [`Ceremony::deliver`].
pub struct Ceremony<H> {
    pub(crate) host: H,
    pub(crate) record: Record,
    pub(crate) secrets: Secrets,
    pairing: Option<Pairing>,
    pub(crate) dealer: Option<Dealer>,
    /// By operator, for the first key whose seeds this keeper lacks.
    drawn: BTreeMap<u8, Drawn>,
    pub(crate) making: Option<Making>,
    /// By key. A key has none until its manifest is there.
    pub(crate) stocks: BTreeMap<usize, Stock>,
    /// By key, from the moment that all keepers have the same statement.
    audits: BTreeMap<usize, Audit>,
    /// By peer.
    reports: BTreeMap<u8, Report>,
    unanswered: BTreeMap<u8, (Topic, Option<Ephemeral>)>,
    /// The peers whose last response was of no use, and which are asked for their report next.
    stalled: BTreeSet<u8>,
    /// The keys that the signer has.
    handed: BTreeMap<usize, handover::Handed>,
}

impl<H: Host> Ceremony<H> {
    /// Starts the ceremony that the operator `me` has approved.
    ///
    /// # Errors
    /// The terms exceed a limit, as the text says.
    pub fn begin(host: H, terms: Terms, me: u8) -> Result<Ceremony<H>, String> {
        terms.plan.check(terms.operators.into())?;
        if me >= terms.operators {
            return Err(format!("operator {me} takes no part"));
        }

        let record = Record {
            terms,
            me,
            outcome: Outcome::Unfinished,
            paired: None,
            is_confirmed: false,
            keys: Vec::new(),
            making: None,
        };
        Ok(Ceremony::with(host, record, Secrets::default()))
    }

    /// Continues from what [`Host::save`] has stored. Returns `None` if the secrets are not those of the record.
    pub fn load(host: H, record: Record, secrets: &[u8]) -> Option<Ceremony<H>> {
        let secrets: Secrets = serde_json::from_slice(secrets).ok()?;
        let fits =
            secrets.seeds.iter().map(|seeds| seeds.commitment()).eq(record.keys.iter().map(|key| key.seeds));
        let is_making = record.terms.plan.dealer.is_none() && record.keys.is_empty();
        (fits || is_making).then(|| Ceremony::with(host, record, secrets))
    }

    fn with(host: H, record: Record, secrets: Secrets) -> Ceremony<H> {
        let mut ceremony = Ceremony {
            host,
            record,
            secrets,
            pairing: None,
            dealer: None,
            drawn: BTreeMap::new(),
            making: None,
            stocks: BTreeMap::new(),
            audits: BTreeMap::new(),
            reports: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            stalled: BTreeSet::new(),
            handed: BTreeMap::new(),
        };

        if ceremony.record.paired.is_none() && ceremony.is_unfinished() {
            ceremony.pairing = Some(ceremony.new_pairing());
        }
        for key in 0..ceremony.record.keys.len() {
            ceremony.open_stock(key);
            if ceremony.record.keys[key].passed.is_some() && ceremony.is_unfinished() {
                ceremony.begin_audit(key);
            }
        }
        ceremony
    }

    pub fn record(&self) -> &Record {
        &self.record
    }

    pub fn host(&mut self) -> &mut H {
        &mut self.host
    }

    /// Gives up, unless this keeper has passed all keys: a peer may then have completed, and its keys need these seeds.
    pub fn abandon(&mut self) -> Result<(), H::Error> {
        if self.has_passed(self.record.me) { Ok(()) } else { self.fail(Failure::Abandoned) }
    }

    /// Begins another check of all that is on disk.
    pub fn scan_again(&mut self) {
        for key in 0..self.record.keys.len() {
            let stored = self.host.read_manifest(key);
            match self.stocks.get_mut(&key) {
                Some(stock) if stored.as_ref() == Some(&stock.manifest.bytes) => stock.scan_again(),
                _ => _ = self.stocks.remove(&key),
            }
        }
    }

    fn is_unfinished(&self) -> bool {
        self.record.outcome == Outcome::Unfinished
    }

    fn peers(&self) -> impl Iterator<Item = u8> + use<H> {
        let me = self.record.me;
        (0..self.record.terms.operators).filter(move |peer| *peer != me)
    }

    fn random(&mut self) -> Secret {
        Secret(self.host.random())
    }

    fn new_pairing(&mut self) -> Pairing {
        let random = self.random();
        Pairing::new(self.record.terms.hash(), self.record.me, self.record.terms.operators, random)
    }

    /// Only for a confirmed pairing.
    pub(crate) fn parameter(&self, key: usize) -> Parameter {
        self.record
            .terms
            .parameter(key, &self.record.paired.as_ref().expect("keys follow the pairing").hash())
    }

    fn open_stock(&mut self, key: usize) {
        let stock = Stock::open(key, self.parameter(key), self.record.keys[key].manifest, &mut self.host);
        self.stocks.extend(stock.map(|stock| (key, stock)));
    }

    fn begin_audit(&mut self, key: usize) {
        let Record { terms, me, keys, .. } = &self.record;
        let Some(roots) = keys[key].roots else { return };

        let message = possession_message(terms.chain_id, &terms.plan.validators[key], &roots.public_key);
        let audit = Audit::new(
            *me,
            terms.operators,
            &terms.plan,
            roots.public_key,
            message,
            keys[key].passed.as_ref(),
        );
        self.audits.insert(key, audit);
    }

    pub(crate) fn save(&mut self) -> Result<(), H::Error> {
        self.host.save(&self.record, &Zeroizing::new(json(&self.secrets)))
    }

    /// The channel keys stay, so that the peers can learn of the failure.
    fn fail(&mut self, failure: Failure) -> Result<(), H::Error> {
        if !self.is_unfinished() {
            return Ok(());
        }

        self.record.outcome = Outcome::Failed(failure);
        self.record.keys.clear();
        self.secrets.seeds.clear();
        self.stocks.clear();
        self.audits.clear();
        self.drawn.clear();
        (self.pairing, self.dealer, self.making, self.secrets.source) = (None, None, None, None);

        // In this order, a crash leaves no stock that nothing would delete.
        self.host.delete_draft()?;
        self.host.delete_stock()?;
        self.save()
    }
}
