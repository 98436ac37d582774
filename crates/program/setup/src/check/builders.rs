//! Probes the builders in the cluster's builder list and in this operator's configuration.

use std::time::Instant;

use beacon::Client;
use cluster::Definition;
use cluster::builders::Builder;
use diagnosis::probes::builders::{Builders, ProbedBuilder};
use eth::Spec;
use futures::future::join_all;
use https::web;
use store::clock::Clock;
use url::Url;

use super::Config;
use crate::fork_readiness::{BuilderKeys, query_builder};

pub(super) async fn probe(
    config: &Config,
    definition: Option<&Definition>,
    clients: &[Client],
    spec: Option<&Spec>,
) -> Builders {
    let data = &config.files.data;
    let (list, unusable_in_lock) = match definition {
        Some(definition) => {
            (store::builders::read(data, definition), store::builders::unusable(data, definition))
        }
        None => (store::builders::read_stored(data), Vec::new()),
    };
    let requested = list.with_own(&config.own_builders);
    let unused = config
        .own_builders
        .iter()
        .filter(|own| !requested.iter().any(|builder| builder.url == own.url && builder.data == own.data));

    let keys = match spec {
        Some(spec) => {
            let now = spec.slot_at_ns(Clock::new(spec.genesis.genesis_time).now().0);
            BuilderKeys::look_up(clients, &list, spec, now).await
        }
        None => BuilderKeys::Unknown,
    };
    let responses = join_all(requested.iter().map(|builder| query(builder, &keys))).await;

    Builders {
        is_on: config.builder_api,
        has_listed_builders: !list.builders.is_empty(),
        is_settled: list.is_agreed() || !config.own_builders.is_empty(),
        unused: unused.map(Builder::name).collect(),
        unusable_in_lock,
        probed: responses.into_iter().flatten().collect(),
        is_before_keys: keys == BuilderKeys::TooEarly,
    }
}

async fn query(builder: &Builder, keys: &BuilderKeys) -> Option<ProbedBuilder> {
    let address: Url = builder.url.parse().ok()?;
    let began = Instant::now();
    let response = query_builder(&address).await.map(|()| began.elapsed());

    Some(ProbedBuilder {
        builder: builder.clone(),
        address: web::shown(&address),
        is_named_by_host: address.host_str().is_some_and(|host| host.as_bytes() == builder.data),
        response,
        fork_gap: keys.gap(builder),
    })
}
