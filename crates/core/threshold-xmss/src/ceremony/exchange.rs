//! A keeper's queries and responses. The network process carries them, and may be hostile.

use zeroize::Zeroizing;

use super::Ceremony;
use crate::audit::Round;
use crate::batch::BATCH_BYTES;
use crate::host::Host;
use crate::manifest::Manifest;
use crate::messages::{Deal, Query, Report, Topic, json, max_batches};
use crate::pairing::Greeting;
use crate::record::{Failure, KeyRecord, Outcome};
use crate::session::{Ephemeral, Session};
use crate::stock::Stock;

impl<H: Host> Ceremony<H> {
    /// Returns the next query for a peer. It replaces any that is still unanswered.
    pub fn query(&mut self, peer: u8) -> Option<Vec<u8>> {
        if !self.peers().any(|other| other == peer) || matches!(self.record.outcome, Outcome::Failed(_)) {
            return None;
        }
        if let Some((Topic::Report, _)) = self.unanswered.remove(&peer) {
            self.reports.remove(&peer);
        }

        let topic = if !self.record.is_confirmed {
            Topic::Greeting
        } else if self.stalled.remove(&peer) {
            Topic::Report
        } else {
            self.wanted_from(peer).inspect(|_| _ = self.stalled.insert(peer)).unwrap_or(Topic::Report)
        };

        let own = topic.needs_session().then(|| Ephemeral::new(&self.random()));
        let offer = match &own {
            Some(own) => Some(self.session(self.record.me, peer, &json(&topic))?.offer(own)),
            None => None,
        };

        self.unanswered.insert(peer, (topic, own));
        Some(json(&Query { ceremony: self.record.terms.id, topic, offer }))
    }

    /// Returns the response to a peer's query, which is empty if this keeper has none.
    pub fn respond(&mut self, peer: u8, query: &[u8]) -> Vec<u8> {
        let query = Query::parse(query).filter(|query| query.ceremony == self.record.terms.id);
        query.and_then(|query| self.response(peer, query)).unwrap_or_default()
    }

    /// Takes a peer's response to the last query. Returns whether it was news, so that the next query is due at once.
    pub fn receive(&mut self, peer: u8, response: &[u8]) -> Result<bool, H::Error> {
        let Some((topic, own)) = self.unanswered.get(&peer) else { return Ok(false) };
        let content = match own {
            Some(own) => self
                .session(self.record.me, peer, &json(topic))
                .and_then(|session| session.open(own, response)),
            None => Some(Zeroizing::new(response.to_vec())),
        };
        let (topic, Some(content)) = (*topic, content) else { return Ok(false) };
        self.unanswered.remove(&peer);

        let is_news = match topic {
            Topic::Greeting => self.take_greeting(peer, &content)?,
            Topic::Manifest { key } => self.take_manifest(key, content.to_vec())?,
            Topic::Batches { key, first, count } => self.take_batches(key, first, count, &content)?,
            Topic::Report => self.take_report(peer, &content),
            Topic::Deal { key } => self.take_deal(key, &content)?,
            Topic::Seeds { key } => self.take_seeds(peer, key, &content)?,
            Topic::Making(request) => self.take_answer(peer, request, &content)?,
            Topic::Audit { key, round, .. } => {
                self.audits.get_mut(&key).is_some_and(|it| it.receive(peer, round, content))
            }
        };

        if is_news {
            self.stalled.remove(&peer);
        }
        Ok(is_news)
    }

    fn wanted_from(&mut self, peer: u8) -> Option<Topic> {
        if let Some(topic) = self.wanted_jointly(peer) {
            return Some(topic);
        }
        let (report, plan) = (self.reports.get(&peer)?, &self.record.terms.plan);
        let is_dealer = plan.dealer == Some(peer);

        for (key, record) in self.record.keys.iter().enumerate() {
            if let Some((round, statement)) =
                self.audits.get(&key).and_then(|audit| audit.awaits(peer)).zip(record.statement())
                && self.stocks.get(&key).is_some_and(Stock::is_whole)
            {
                return Some(Topic::Audit { key, statement, round });
            }

            // A peer that has made the key or computed its roots had every batch, and can have lost only some.
            if report
                .keys
                .get(key)
                .is_some_and(|theirs| is_dealer || plan.dealer.is_none() || theirs.statement.is_some())
            {
                let Some(stock) = self.stocks.get_mut(&key) else { return Some(Topic::Manifest { key }) };
                if let Some((first, count)) = stock.next_missing(max_batches(plan.size)) {
                    return Some(Topic::Batches { key, first, count });
                }
            }
        }

        let key = self.record.keys.len();
        let is_dealt = is_dealer && key < report.keys.len().min(plan.validators.len());
        is_dealt.then_some(Topic::Deal { key })
    }

    fn session<'a>(&'a self, requester: u8, responder: u8, topic: &'a [u8]) -> Option<Session<'a>> {
        let peer = if requester == self.record.me { responder } else { requester };
        let channel_key = self.secrets.channel_keys.get(&peer).filter(|_| self.record.is_confirmed)?;
        Some(Session { channel_key, requester, responder, topic })
    }

    fn response(&mut self, peer: u8, Query { topic, offer, .. }: Query) -> Option<Vec<u8>> {
        let (me, topic_bytes) = (self.record.me, json(&topic));
        if !topic.needs_session() {
            return self.content(peer, topic);
        }

        let offer = offer
            .filter(|offer| self.session(peer, me, &topic_bytes).is_some_and(|it| it.is_authentic(offer)))?;
        let (content, random) = (Zeroizing::new(self.content(peer, topic)?), self.random());
        self.session(peer, me, &topic_bytes)?.seal(&offer, &content, &random)
    }

    fn content(&mut self, peer: u8, topic: Topic) -> Option<Vec<u8>> {
        match topic {
            Topic::Greeting => {
                let stored = self.record.paired.as_ref().map(|paired| &paired.0[usize::from(self.record.me)]);
                stored.or(self.pairing.as_ref().map(|pairing| pairing.own())).map(json)
            }
            Topic::Manifest { key } => Some(self.stocks.get(&key)?.manifest.bytes.clone()),
            Topic::Batches { key, first, count } => {
                let (stock, numbers) = (
                    self.stocks.get_mut(&key)?,
                    first..first.checked_add(count.min(max_batches(self.record.terms.plan.size)))?,
                );
                Some(
                    Vec::from_iter(
                        numbers.map_while(|number| Some(stock.read(number, &mut self.host)?.bytes)),
                    )
                    .concat(),
                )
            }
            Topic::Report => {
                let keys = (0..self.record.keys.len())
                    .filter_map(|key| self.report_on(self.record.me, key))
                    .collect();
                Some(json(&Report { outcome: self.record.outcome, keys, has_backup: self.has_own_backup() }))
            }
            Topic::Deal { key }
                if self.is_unfinished() && Some(self.record.me) == self.record.terms.plan.dealer =>
            {
                Some(json(&Deal {
                    manifest: self.record.keys.get(key)?.manifest,
                    seeds: self.secrets.seeds[key].of(peer),
                }))
            }
            Topic::Audit { key, statement, round }
                if self.record.keys.get(key)?.statement() == Some(statement) =>
            {
                self.terms_for(peer, key, round)
            }
            Topic::Seeds { key } => self.drawn_for(peer, key).map(|drawn| json(&drawn)),
            Topic::Making(request) => self.answer(peer, request),
            Topic::Deal { .. } | Topic::Audit { .. } => None,
        }
    }

    pub(super) fn has_own_backup(&mut self) -> bool {
        self.record.outcome == Outcome::Complete && self.host.has_backup()
    }

    fn terms_for(&mut self, peer: u8, key: usize, round: Round) -> Option<Vec<u8>> {
        let (audit, stock) = (self.audits.get(&key)?, self.stocks.get_mut(&key)?);

        let mut terms = Vec::new();
        for opening in audit.openings(round)? {
            let batch = stock.read(opening.batch(), &mut self.host)?;
            terms.extend(opening.terms(&batch, &self.secrets.seeds[key], self.record.me).lacked_by(peer));
        }
        Some(terms)
    }

    fn take_greeting(&mut self, peer: u8, content: &[u8]) -> Result<bool, H::Error> {
        let Ok(greeting) = serde_json::from_slice::<Greeting>(content) else { return Ok(false) };
        if self.record.is_confirmed || !self.is_unfinished() {
            return Ok(false);
        }

        // A new offer means that the peer has restarted before it could finish.
        if let Some(paired) = &self.record.paired {
            if paired.0[usize::from(peer)].offer == greeting.offer {
                return Ok(false);
            }
            self.record.paired = None;
            self.secrets.channel_keys.clear();
            self.save()?;
        }

        let mut pairing = self.pairing.take().unwrap_or_else(|| self.new_pairing());
        let is_news = pairing.receive(peer, greeting);
        let finished = pairing.finish();
        self.pairing = Some(pairing);

        if let Some((paired, channel_keys)) = finished {
            (self.record.paired, self.secrets.channel_keys) = (Some(paired), channel_keys);
            self.save()?;
        }
        Ok(is_news)
    }

    pub(super) fn missing_greetings(&self) -> Vec<u8> {
        self.pairing.as_ref().map(|pairing| pairing.missing()).unwrap_or_default()
    }

    fn take_report(&mut self, peer: u8, content: &[u8]) -> bool {
        let Ok(mut report) = serde_json::from_slice::<Report>(content) else { return false };
        report.keys.truncate(self.record.terms.plan.validators.len());
        self.reports.insert(peer, report.clone()) != Some(report)
    }

    fn take_deal(&mut self, key: usize, content: &[u8]) -> Result<bool, H::Error> {
        if key != self.record.keys.len() || !self.is_unfinished() {
            return Ok(false);
        }

        let deal = serde_json::from_slice::<Deal>(content).ok();
        let Some(Deal { manifest, seeds }) =
            deal.filter(|it| it.seeds.are_those_of(self.record.me, self.record.terms.operators))
        else {
            return self.fail(Failure::BadDeal).map(|()| false);
        };

        self.record.keys.push(KeyRecord { manifest, seeds: seeds.commitment(), roots: None, passed: None });
        self.secrets.seeds.push(seeds);
        self.save().map(|()| true)
    }

    fn take_manifest(&mut self, key: usize, bytes: Vec<u8>) -> Result<bool, H::Error> {
        let Some(record) = self.record.keys.get(key).filter(|_| !self.stocks.contains_key(&key)) else {
            return Ok(false);
        };
        let manifest = Manifest { parameter: self.parameter(key), bytes };

        if manifest.hash() != record.manifest {
            return Ok(false);
        }
        if !manifest.has_leaves(self.record.terms.plan.leaves) {
            return self.fail(Failure::BadDeal).map(|()| false);
        }

        self.host.write_manifest(key, &manifest.bytes)?;
        self.stocks.insert(key, Stock::new(key, manifest));
        Ok(true)
    }

    fn take_batches(&mut self, key: usize, first: u32, count: u32, content: &[u8]) -> Result<bool, H::Error> {
        let Some(stock) = self.stocks.get_mut(&key) else { return Ok(false) };
        let before = stock.intact();

        for (number, bytes) in (first..first + count).zip(content.chunks(BATCH_BYTES)) {
            let Some(batch) = stock.manifest.check(number, bytes.to_vec()) else { continue };
            if !stock.manifest.has_root_of(&batch) {
                return self.fail(Failure::BadDeal).map(|()| false);
            }
            stock.write(&batch, &mut self.host)?;
        }
        Ok(stock.intact() > before)
    }
}
