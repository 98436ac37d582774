//! The computing time of a ceremony for a new cluster of four operators, without network, disk and encryption.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use sim::ceremony::{Simulation, cluster};

fn ceremonies(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("ceremony of four, validators");
    group.sample_size(10);
    for validators in [1, 100] {
        group.throughput(Throughput::Elements(validators as u64));
        let like = cluster(4, validators);
        group.bench_function(BenchmarkId::from_parameter(validators), |bencher| {
            let simulation = || Simulation::defined_by(&like, "default");
            bencher.iter_batched(
                simulation,
                |mut simulation| {
                    simulation.run();
                    assert!(simulation.nodes.iter().all(|node| node.is_finished));
                    simulation
                },
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

criterion_group!(benches, ceremonies);
criterion_main!(benches);
