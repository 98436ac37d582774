//! The clients that a mock beacon node claims to run, and the quirks of the real clients that it can imitate.

use std::str::FromStr;

use serde_json::{Value, json};

/// The consensus client that a mock beacon node claims to run and, optionally, its execution client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clients {
    consensus: Client,
    execution: Option<Client>,
}

/// A client's identifier in command-line flags, its Engine API code, and its display name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Client(&'static str, &'static str, &'static str);

const CONSENSUS: [Client; 6] = [
    Client("lighthouse", "LH", "Lighthouse"),
    Client("teku", "TK", "teku"),
    Client("prysm", "PM", "Prysm"),
    Client("nimbus", "NB", "Nimbus"),
    Client("lodestar", "LS", "Lodestar"),
    Client("grandine", "GR", "Grandine"),
];

const EXECUTION: [Client; 5] = [
    Client("geth", "GE", "go-ethereum"),
    Client("nethermind", "NM", "Nethermind"),
    Client("besu", "BU", "Besu"),
    Client("erigon", "EG", "erigon"),
    Client("reth", "RH", "Reth"),
];

/// A quirk in which a real consensus client deviates from a plain reading of the Beacon API, according to its source code or issue tracker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Habit {
    /// The imitated consensus client rejects an attestation data request without `committee_index`, even from Gloas on.
    DemandsCommittee,
    /// The imitated consensus client responds to no other request while it computes rewards.
    ComputesRewardsAlone,
    /// If a reward request needs a finalized state, the client rebuilds that state by replaying blocks. Its other work stalls in the
    /// meantime.
    ReplaysOldStates,
    /// The client keeps no old beacon states. It responds with 404 to a rewards request that needs a state from more than two epochs ago.
    ForgetsOldStates,
    /// The client does not implement the attestation rewards route.
    LacksAttestationRewards,
    /// The imitated consensus client forwards an exited validator's builder registration, so the MEV relay rejects the whole list.
    RegistersExited,
    /// The client reports that it is syncing, with a sync distance of 0, because it is backfilling old blocks.
    LoadsOldBlocks,
    /// The client does not report validator liveness, because it was started without the flag that enables liveness tracking.
    TracksNoLiveness,
    /// The imitated consensus client leaves publishing a blinded block to the MEV relay, and responds with an empty 202. The mock copies
    /// only that response, and still processes the block as usual.
    LeavesBlocksToRelays,
    /// If a block is requested before its slot begins, the imitated consensus client builds no block for that slot, even when asked again.
    SpoilsEarlySlots,
}

impl Habit {
    fn clients(self) -> &'static [&'static str] {
        match self {
            Habit::DemandsCommittee => &["lighthouse", "nimbus", "grandine"],
            Habit::ComputesRewardsAlone => &["nimbus"],
            Habit::ReplaysOldStates => &["nimbus", "prysm"],
            Habit::ForgetsOldStates => &["lodestar"],
            Habit::LacksAttestationRewards | Habit::LoadsOldBlocks => &["grandine"],
            Habit::RegistersExited => &["prysm"],
            Habit::TracksNoLiveness => &["teku", "grandine"],
            Habit::LeavesBlocksToRelays | Habit::SpoilsEarlySlots => &["teku"],
        }
    }
}

const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));

impl Clients {
    /// Chooses a consensus client and an execution client for the mock beacon node with this `number`. Any five consecutive numbers get
    /// five different clients of each kind.
    pub fn diverse(number: usize) -> Clients {
        Clients {
            consensus: CONSENSUS[number % CONSENSUS.len()],
            execution: Some(EXECUTION[number % EXECUTION.len()]),
        }
    }

    pub(crate) fn have(self, habit: Habit) -> bool {
        habit.clients().contains(&self.consensus.0)
    }

    /// Returns the version string for `/eth/v1/node/version`.
    pub(crate) fn user_agent(&self) -> String {
        format!("{}/{VERSION} (phalanx-devnet)", self.consensus.2)
    }

    /// Returns the response data for `/eth/v2/node/version`.
    pub(crate) fn to_json(self) -> Value {
        let describe = |Client(_, code, name)| json!({ "code": code, "name": name, "version": VERSION, "commit": "0x00000000" });
        let mut data = json!({ "beacon_node": describe(self.consensus) });
        if let Some(execution) = self.execution {
            data["execution_client"] = describe(execution);
        }
        data
    }
}

/// Parses `CONSENSUS+EXECUTION` or `CONSENSUS`, such as `teku+besu`.
impl FromStr for Clients {
    type Err = String;

    fn from_str(text: &str) -> Result<Clients, String> {
        let find = |known: &[Client], layer: &str, word: &str| {
            known.iter().find(|client| client.0 == word).copied().ok_or_else(|| {
                let words: Vec<&str> = known.iter().map(|client| client.0).collect();
                format!("{word:?} is no {layer} client; known are {}", words.join(", "))
            })
        };
        let (consensus, execution) =
            text.split_once('+').map_or((text, None), |(one, other)| (one, Some(other)));
        Ok(Clients {
            consensus: find(&CONSENSUS, "consensus", consensus)?,
            execution: execution.map(|word| find(&EXECUTION, "execution", word)).transpose()?,
        })
    }
}
