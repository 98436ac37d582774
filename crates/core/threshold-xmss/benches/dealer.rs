//! Compares the dealer with the Ethereum Foundation's key generation, on one thread and for the same number of leaves.

use std::num::NonZeroUsize;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use eth_xmss_vrf::{KeygenOptions, xmss};
use threshold_xmss::Dealer;

const LOG_LEAVES: u32 = 10;

fn leaves(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("leaves");
    group.throughput(Throughput::Elements(1 << LOG_LEAVES));

    group.bench_function("eth-xmss-vrf", |bencher| {
        let options = || KeygenOptions::new().with_threads(NonZeroUsize::MIN);
        bencher.iter(|| xmss::SecretKey::from_seed_with_options(&[1; 32], LOG_LEAVES, options()));
    });

    for operators in [4, 7, 10] {
        group.bench_function(format!("dealer for {operators}"), |bencher| {
            bencher.iter(|| {
                let mut dealer = Dealer::new([1; 20], operators, || [2; 32]);
                (0..(1 << LOG_LEAVES) / 16).map(|_| dealer.next_batch([3; 32]).len()).sum::<usize>()
            });
        });
    }
}

criterion_group!(benches, leaves);
criterion_main!(benches);
