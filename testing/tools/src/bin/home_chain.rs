//! The chain of a home staker, for `e2e/measure/home.py`: it has mainnet's pace, and the cluster only attests.
//!
//! It prints its address, and stands at its genesis until a line of input says that the deposit is paid. Then it hurries through the
//! epochs of the activation, prints `ready`, and follows the machine's clock.

#![allow(clippy::print_stdout, reason = "a tool writes to its terminal")]
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this chain follows the machine's clock"
)]

use std::error::Error;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use mockchain::{Chain, ChainConfig, Clock};

const SLOT_S: u64 = 12;
const SLOTS_PER_EPOCH: u64 = 32;

/// The chain's age at the start. The activation takes fewer epochs. It is late in an epoch, because nodes that start together sign only
/// from the next one.
const PAST_SLOTS: u64 = 12 * SLOTS_PER_EPOCH + 20;

const TICK: Duration = Duration::from_millis(10);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let genesis_time = now_s - PAST_SLOTS * SLOT_S;
    let mut config =
        ChainConfig::rehearsal(([127, 0, 0, 1], 0).into(), SLOT_S * 1_000, SLOTS_PER_EPOCH, genesis_time);
    config.scenario.is_cluster_tiny = true;

    let clock = Clock::manual(0);
    let chain = Chain::start_by(clock.clone(), config).await?;
    println!("{}", chain.address());
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;

    let wall = Clock::Wall { genesis_time };
    let step_ns = chain.spec().slot_duration_ns() / 4;
    while clock.now_ns() + step_ns < wall.now_ns() {
        clock.set(clock.now_ns() + step_ns);
        tokio::time::sleep(TICK).await;
    }
    println!("ready");

    loop {
        clock.set(wall.now_ns());
        tokio::time::sleep(TICK).await;
    }
}
