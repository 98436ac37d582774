//! The programs that a beacon node claims to run, and their habits.

use std::str::FromStr;

use serde_json::{Value, json};

/// The consensus client of a beacon node, and its execution client if it knows which that is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clients {
    consensus: Client,
    execution: Option<Client>,
}

/// The word for a client in flags, its code in the Engine API, and its name.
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

/// A way in which a real consensus client departs from the plain reading of the Beacon API, by its sources or its issues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Habit {
    /// It refuses a request for attestation data without `committee_index`, also from Gloas on.
    DemandsCommittee,
    /// It answers nothing else while it computes rewards.
    ComputesRewardsAlone,
    /// It replays blocks for rewards that need a finalized state, which keeps it from other work.
    ReplaysOldStates,
    /// It refuses rewards that need a finalized state.
    ForgetsOldStates,
    /// It has no route for attestation rewards.
    LacksAttestationRewards,
    /// It passes the registration of an exited validator on, and the relay refuses the whole list.
    RegistersExited,
    /// It says that it syncs, at a distance of 0, because it loads old blocks.
    LoadsOldBlocks,
    /// It tells the liveness of validators only with a flag, which is not set.
    TracksNoLiveness,
    /// It answers a builder's block with an empty 202.
    LeavesBlocksToRelays,
    /// After one request for a block that came too early, it builds no block for that slot.
    SpoilsEarlySlots,
}

impl Habit {
    /// The words for the clients that have it.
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
    /// A pair of a mix in which any five that follow each other share no client.
    pub fn diverse(number: usize) -> Clients {
        Clients {
            consensus: CONSENSUS[number % CONSENSUS.len()],
            execution: Some(EXECUTION[number % EXECUTION.len()]),
        }
    }

    pub(crate) fn have(self, habit: Habit) -> bool {
        habit.clients().contains(&self.consensus.0)
    }

    /// The version in the first form of the request.
    pub(crate) fn user_agent(&self) -> String {
        format!("{}/{VERSION} (phalanx-devnet)", self.consensus.2)
    }

    /// The data in the second form of the request.
    pub(crate) fn to_json(self) -> Value {
        let describe = |Client(_, code, name)| json!({ "code": code, "name": name, "version": VERSION, "commit": "0x00000000" });
        let mut data = json!({ "beacon_node": describe(self.consensus) });
        if let Some(execution) = self.execution {
            data["execution_client"] = describe(execution);
        }
        data
    }
}

/// `CONSENSUS+EXECUTION` or `CONSENSUS`, such as `teku+besu`.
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
