//! The chains on which a cluster can validate, identified by their genesis fork version.

use std::borrow::Cow;

use eth::{Epoch, Fork, GasLimitSchedule, Genesis, KnownChain, Preset, Root, ScheduledFork, Spec, Version};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The network's name, as used in deposit files and CLI flags.
    pub name: Cow<'static, str>,
    /// The genesis fork version. It identifies the chain in cluster files and is part of deposit and registration
    /// domains.
    pub genesis_fork_version: Version,
    /// The Capella fork version, which voluntary exits use in all later forks too (EIP-7044).
    pub capella_fork_version: Version,
    /// The execution layer's chain ID, part of operators' EIP-712 signatures.
    pub chain_id: u64,
    /// The start of slot 0 in Unix seconds, which is also the timestamp of pre-signed builder registrations.
    pub genesis_time: u64,
}

/// The network of the local test cluster that `phalanx rehearsal` starts. Each run has its own genesis, so the `genesis_time` here is not
/// the chain's real start. It only fills the `timestamp` field of pre-signed builder registrations.
pub const REHEARSAL: Network = known("rehearsal", [0, 0x72, 0x65, 0x68], [3, 0, 0, 1], 1337, 1_700_000_000);

pub const KNOWN: [Network; 7] = [
    known("mainnet", [0, 0, 0, 0], [3, 0, 0, 0], 1, 1_606_824_023),
    known("goerli", [0, 0, 0x10, 0x20], [3, 0, 0x10, 0x20], 5, 1_616_508_000),
    known("gnosis", [0, 0, 0, 0x64], [3, 0, 0, 0x64], 100, 1_638_993_340),
    known("chiado", [0, 0, 0, 0x6f], [3, 0, 0, 0x6f], 10_200, 1_665_396_300),
    known("sepolia", [0x90, 0, 0, 0x69], [0x90, 0, 0, 0x72], 11_155_111, 1_655_733_600),
    known("hoodi", [0x10, 0, 0x09, 0x10], [0x40, 0, 0x09, 0x10], 560_048, 1_742_213_400),
    REHEARSAL,
];

/// The genesis validators roots by network name, from each network's `genesis_validators_root.txt` (github.com/eth-clients).
const GENESIS_VALIDATORS_ROOTS: [(&str, Root); 4] = [
    ("mainnet", root("4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95")),
    ("goerli", root("043db0d9a83813551ee2f33450d23797757d430911a9320530ad8a0eabc43efb")),
    ("sepolia", root("d8ea171f3c94aea21ebc42a1ed61052acf3f9209c00e4efbaaddac09ed9b8078")),
    ("hoodi", root("212f13fc4df078b6cb7db228f1c8307566dcecf900867401a92023d7ba99cb5f")),
];

/// The version and first epoch of each fork since Altair, from the networks' `config.yaml`. Only a fork that is known to have taken
/// place belongs here. A scheduled fork may be postponed, and a wrong entry makes a node refuse every beacon node of the network.
/// Nodes learn later forks from their beacon nodes.
const PAST_FORKS: [(&str, &[(u32, u64)]); 3] = [
    (
        "mainnet",
        &[
            (0x0100_0000, 74_240),
            (0x0200_0000, 144_896),
            (0x0300_0000, 194_048),
            (0x0400_0000, 269_568),
            (0x0500_0000, 364_032),
            (0x0600_0000, 411_392),
        ],
    ),
    (
        "sepolia",
        &[
            (0x9000_0070, 50),
            (0x9000_0071, 100),
            (0x9000_0072, 56_832),
            (0x9000_0073, 132_608),
            (0x9000_0074, 222_464),
            (0x9000_0075, 272_640),
            (0x9000_0076, 353_024),
        ],
    ),
    (
        "hoodi",
        &[
            (0x2000_0910, 0),
            (0x3000_0910, 0),
            (0x4000_0910, 0),
            (0x5000_0910, 0),
            (0x6000_0910, 2_048),
            (0x7000_0910, 50_688),
        ],
    ),
];

/// The gas limit that each network recommends from Gloas on, from `GAS_LIMIT_SCHEDULE` in its `config.yaml`.
const GLOAS_GAS_LIMITS: [(&str, u64); 3] =
    [("mainnet", 200_000_000), ("sepolia", 200_000_000), ("hoodi", 200_000_000)];

/// Returns the gas limit schedule in `spec`, or else the built-in one of a public network. Nimbus reports no schedule.
pub fn gas_limit_schedule(spec: &Spec) -> GasLimitSchedule {
    if !spec.gas_limit_schedule.0.is_empty() {
        return spec.gas_limit_schedule.clone();
    }

    let is_this_chain = |name: &str| {
        let root = Network::from_name(name).and_then(|network| network.genesis_validators_root());
        root == Some(spec.genesis.genesis_validators_root)
    };
    let limit = GLOAS_GAS_LIMITS.into_iter().find(|(name, _)| is_this_chain(name)).map(|(_, limit)| limit);
    GasLimitSchedule(spec.fork_epoch(Fork::Gloas).zip(limit).into_iter().collect())
}

const fn root(hex: &str) -> Root {
    match const_hex::const_decode_to_array(hex.as_bytes()) {
        Ok(bytes) => Root(bytes),
        Err(_) => panic!("a root must have 64 hex digits"),
    }
}

impl Network {
    pub fn from_name(name: &str) -> Option<Network> {
        KNOWN.into_iter().find(|network| network.name == name)
    }

    /// Returns true if Phalanx can run validators on this network. The Gnosis chains use different container sizes, so Phalanx can only
    /// read their cluster files.
    pub fn can_be_run(&self) -> bool {
        !matches!(&*self.name, "gnosis" | "chiado")
    }

    /// The Ethereum Foundation's launchpad for this network, if it has one.
    pub fn launchpad(&self) -> Option<&'static str> {
        match &*self.name {
            "mainnet" => Some("https://launchpad.ethereum.org"),
            "hoodi" => Some("https://hoodi.launchpad.ethereum.org"),
            _ => None,
        }
    }

    /// Returns the network's genesis validators root, if known. Slashing protection interchange files contain it.
    pub fn genesis_validators_root(&self) -> Option<Root> {
        let (_, root) = GENESIS_VALIDATORS_ROOTS.into_iter().find(|(name, _)| *name == self.name)?;
        KNOWN.contains(self).then_some(root)
    }

    /// The constants and past forks of the chain, if they are built in.
    pub fn chain(&self) -> Option<KnownChain> {
        let (_, past) = PAST_FORKS.into_iter().find(|(name, _)| *name == self.name)?;
        let genesis = Genesis {
            genesis_time: self.genesis_time,
            genesis_validators_root: self.genesis_validators_root()?,
            genesis_fork_version: self.genesis_fork_version,
        };
        let past = past.iter().map(|&(version, epoch)| (Version(version.to_be_bytes()), Epoch(epoch)));
        let begun = [(self.genesis_fork_version, Epoch(0))].into_iter().chain(past).zip(Fork::ALL);
        let forks: Vec<_> =
            begun.map(|((version, epoch), fork)| ScheduledFork { epoch, version, fork }).collect();
        let settled = forks.last()?.epoch;
        let defaults = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        Some(KnownChain::new(Spec { config_name: self.name.to_string(), forks, ..defaults }, settled))
    }

    pub fn from_fork_version(version: Version) -> Option<Network> {
        KNOWN.into_iter().find(|network| network.genesis_fork_version == version)
    }
}

const fn known(
    name: &'static str,
    genesis_fork: [u8; 4],
    capella_fork: [u8; 4],
    chain_id: u64,
    genesis_time: u64,
) -> Network {
    Network {
        name: Cow::Borrowed(name),
        genesis_fork_version: Version(genesis_fork),
        capella_fork_version: Version(capella_fork),
        chain_id,
        genesis_time,
    }
}
