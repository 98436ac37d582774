//! The stages of a ceremony that has no dealer: the keepers exchange seeds, and then make the batches together.

use super::Ceremony;
use crate::derive::Secret;
use crate::host::Host;
use crate::joint::{Answer, Making, Network, Request};
use crate::messages::{Topic, json};
use crate::record::{Failure, KeyRecord};
use crate::seeds::{Drawn, Seeds};

impl<H: Host> Ceremony<H> {
    /// Whether [`Ceremony::take_messages`] can return any.
    pub fn is_making(&self) -> bool {
        self.making.is_some()
    }

    pub fn set_network(&mut self, network: &Network) {
        self.making.iter_mut().for_each(|making| making.set_network(network.clone()));
    }

    /// Returns messages that are to reach their peers in this order, and soon. Each begins with the ceremony's ID.
    pub fn take_messages(&mut self) -> Vec<(u8, Vec<u8>)> {
        self.making.as_mut().map(|making| making.take_messages(&mut self.host)).unwrap_or_default()
    }

    pub fn deliver(&mut self, peer: u8, message: &[u8]) -> Result<(), H::Error> {
        self.making.iter_mut().try_for_each(|making| making.deliver(peer, message, &mut self.host))?;
        self.save_making()
    }

    fn is_before_manifests(&self) -> bool {
        self.record.terms.plan.dealer.is_none() && self.record.keys.is_empty() && self.is_unfinished()
    }

    pub(super) fn make_jointly(&mut self) -> Result<bool, H::Error> {
        if !self.is_before_manifests() {
            return Ok(false);
        }
        if self.secrets.source.is_none() {
            self.secrets.source = Some(self.random());
            return self.save().map(|()| true);
        }
        if self.secrets.seeds.len() < self.record.terms.plan.validators.len() {
            return Ok(false);
        }

        let Some(making) = &mut self.making else {
            let keys = self
                .secrets
                .seeds
                .iter()
                .enumerate()
                .map(|(key, seeds)| (self.parameter(key), seeds.clone()))
                .collect();
            let kept = self.record.making.clone().unwrap_or_default();
            self.making = Some(Making::new(&self.record.terms, self.record.me, keys, kept, &mut self.host));
            return Ok(true);
        };

        let has_worked = making.work(&mut self.host)?;
        self.save_making().map(|()| has_worked)
    }

    pub(super) fn wanted_jointly(&mut self, peer: u8) -> Option<Topic> {
        let key = self.secrets.seeds.len();
        let lacks_seeds = self.is_before_manifests() && key < self.record.terms.plan.validators.len();

        match &mut self.making {
            Some(making) => Some(Topic::Making(making.request(peer))),
            None => (lacks_seeds && !self.drawn.contains_key(&peer)).then_some(Topic::Seeds { key }),
        }
    }

    pub(super) fn drawn_for(&self, receiver: u8, key: usize) -> Option<Drawn> {
        let source: &Secret =
            self.secrets.source.as_ref().filter(|_| key < self.record.terms.plan.validators.len())?;
        Some(Drawn::new(
            source,
            &self.parameter(key),
            [self.record.me, receiver],
            self.record.terms.operators,
        ))
    }

    pub(super) fn take_seeds(&mut self, peer: u8, key: usize, content: &[u8]) -> Result<bool, H::Error> {
        let (me, operators) = (self.record.me, self.record.terms.operators);
        let Some(own) = self.drawn_for(me, key).filter(|_| key == self.secrets.seeds.len()) else {
            return Ok(false);
        };

        let drawn = serde_json::from_slice::<Drawn>(content).ok();
        let Some(drawn) = drawn.filter(|drawn| drawn.is_from([peer, me], operators)) else {
            return self.fail(Failure::DifferentKey(peer)).map(|()| false);
        };

        self.drawn.extend([(me, own), (peer, drawn)]);
        if self.drawn.len() == usize::from(operators) {
            self.secrets.seeds.push(Seeds::assemble(std::mem::take(&mut self.drawn).into_values()));
            self.save()?;
        }
        Ok(true)
    }

    pub(super) fn answer(&mut self, peer: u8, request: Request) -> Option<Vec<u8>> {
        if let Some(making) = &mut self.making {
            return making.respond(peer, request, &mut self.host);
        }

        let manifests = Vec::from_iter(self.record.keys.iter().map(|key| key.manifest));
        (matches!(request, Request::Status { .. }) && !manifests.is_empty())
            .then(|| json(&Answer::Stored(manifests)))
    }

    pub(super) fn take_answer(
        &mut self,
        peer: u8,
        request: Request,
        content: &[u8],
    ) -> Result<bool, H::Error> {
        let Some(making) = &mut self.making else { return Ok(false) };
        let Some(is_news) = making.receive(peer, request, content, &mut self.host)? else {
            return self.fail(Failure::DifferentKey(peer)).map(|()| false);
        };

        let Some(agreed) = making.agreed() else { return self.save_making().map(|()| is_news) };
        for (key, manifest) in making.manifests().into_iter().flatten().enumerate() {
            self.host.write_manifest(key, &manifest.bytes)?;
            self.host.sync(key)?;
        }

        let record = |(manifest, seeds): (_, &Seeds)| KeyRecord {
            manifest,
            seeds: seeds.commitment(),
            roots: None,
            passed: None,
        };
        self.record.keys = agreed.into_iter().zip(&self.secrets.seeds).map(record).collect();
        (self.making, self.record.making, self.secrets.source) = (None, None, None);
        self.save()?;

        (0..self.record.keys.len()).for_each(|key| self.open_stock(key));
        self.host.delete_draft().map(|()| true)
    }

    fn save_making(&mut self) -> Result<(), H::Error> {
        let Some(making) = &self.making else { return Ok(()) };
        let Some(kept) = making.changed_since(self.record.making.as_ref()) else { return Ok(()) };

        self.record.making = Some(kept);
        match making.hopeless() {
            Some(suspects) => self.fail(Failure::Spoiled(suspects.0)),
            None => self.save(),
        }
    }
}
