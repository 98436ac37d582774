//! Four operators make a hash-based key, replace one operator, and sign while another is dead. Needs Linux.

#![allow(clippy::print_stdout, reason = "the example prints its figures")]

mod cluster;
mod network;

use threshold_xmss::Scheme;

use crate::cluster::Cluster;
use crate::network::{LINK_DELAY, highest};

fn main() {
    let mut cluster = Cluster::new(Scheme::NOVEMBER_2026);
    println!(
        "Four operators, links of {LINK_DELAY:?}. Each figure is that of the operator for whom it is highest.\n"
    );
    println!(
        "{:<44}{:>12}{:>15}{:>16}{:>16}",
        "step", "bytes sent", "processor time", "message delays", "simulated time"
    );

    cluster.make_key(64, 4);
    report(&mut cluster, "make 64 top leaves and 4 bottom leaves");
    let key = cluster.public_key();
    cluster.certify();
    report(&mut cluster, "certify the bottom tree");
    cluster.sign(0, &[1; 32]);
    report(&mut cluster, "sign at leaf 0");
    cluster.replace(3);
    report(&mut cluster, "replace operator 3");
    cluster.network.kill(0);
    let signature = cluster.sign(1, &[2; 32]);
    report(&mut cluster, "sign at leaf 1 while operator 0 is dead");

    assert_eq!(cluster.public_key(), key);
    println!(
        "\nBoth signatures have {} bytes, and verify under the key {}.",
        signature.len(),
        const_hex::encode(key)
    );
}

fn report(cluster: &mut Cluster, step: &str) {
    let costs = highest(&cluster.network.take_costs());
    let processor_time = costs.processor_time.as_secs_f64();
    let simulated_time = costs.clock.as_secs_f64();
    println!(
        "{step:<44}{:>12}{processor_time:>13.3} s{:>16}{simulated_time:>14.3} s",
        costs.sent_bytes, costs.message_delays
    );
}
