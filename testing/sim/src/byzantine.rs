//! Byzantine nodes, called liars. Each kind is a program in a file of its own.
//!
//! A liar runs an honest engine, and its program changes, delays, drops or adds messages. It can sign anything with its own key, but
//! not for an honest node: the network drops messages that are not authentic, as every real node would.

mod duplicate;
mod equivocator;
mod false_payload;
mod false_status;
mod false_watermarks;
mod flooder;
mod justification_forger;
mod mutating_relayer;
mod old_impostor;
mod only_leader;
mod recorder;
mod replayer;
mod request_flooder;
mod running;
mod selective;
mod silent;
mod skipper;
mod slow_leader;
mod thief;
mod withholder;
mod wrong_share;

use duty::Time;
use eth::Spec;

use crate::world::chain::Chain;
use crate::world::fake::Random;
use crate::world::network::Packet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Liar {
    /// Sends different values to two halves of the cluster.
    Equivocator,
    /// Reports signatures and processes of its peers that do not exist.
    FalseWatermarks,
    /// Floods its peers with messages.
    Flooder,
    /// Sends invalid justifications.
    JustificationForger,
    /// Forwards others' partial signatures with altered fields.
    MutatingRelayer,
    /// Repeats old messages of others.
    Replayer,
    /// Sends some messages to some peers.
    Selective,
    Silent,
    /// Proposes a moment too late.
    SlowLeader,
    /// Proposes blocks that pay itself.
    Thief,
    /// Runs twice with one key, each time honestly.
    Duplicate,
    /// Sends invalid partial signatures.
    WrongShare,
    /// Says that its payload pays the cluster, and sends another.
    FalsePayload,
    /// Reports a false readiness, false round trips and false heads.
    FalseStatus,
    /// Poses as an old node to some peers, and is silent except as leader.
    OldImpostor,
    /// Is silent except as leader.
    OnlyLeader,
    /// Requests values without end.
    RequestFlooder,
    /// Sends round skip requests to only some peers, and floods them with skips.
    Skipper,
    /// Names values and withholds them.
    Withholder,
}

impl Liar {
    /// Those that lie in every protocol.
    pub const ALL: [Liar; 12] = [
        Liar::Equivocator,
        Liar::FalseWatermarks,
        Liar::Flooder,
        Liar::JustificationForger,
        Liar::MutatingRelayer,
        Liar::Replayer,
        Liar::Selective,
        Liar::Silent,
        Liar::SlowLeader,
        Liar::Thief,
        Liar::Duplicate,
        Liar::WrongShare,
    ];

    /// Those that are made for the fast protocol.
    pub const FAST: [Liar; 7] = [
        Liar::FalsePayload,
        Liar::FalseStatus,
        Liar::OldImpostor,
        Liar::OnlyLeader,
        Liar::RequestFlooder,
        Liar::Skipper,
        Liar::Withholder,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Liar::Equivocator => "equivocator",
            Liar::FalseWatermarks => "false watermarks",
            Liar::Flooder => "flooder",
            Liar::JustificationForger => "justification forger",
            Liar::MutatingRelayer => "mutating relayer",
            Liar::Replayer => "replayer",
            Liar::Selective => "selective",
            Liar::Silent => "silent",
            Liar::SlowLeader => "slow leader",
            Liar::Thief => "thief",
            Liar::Duplicate => "duplicate",
            Liar::WrongShare => "wrong share",
            Liar::FalsePayload => "false payload",
            Liar::FalseStatus => "false status",
            Liar::OldImpostor => "old impostor",
            Liar::OnlyLeader => "only leader",
            Liar::RequestFlooder => "request flooder",
            Liar::Skipper => "skipper",
            Liar::Withholder => "withholder",
        }
    }

    fn program(self) -> Box<dyn Program> {
        match self {
            Liar::Equivocator => Box::new(equivocator::Equivocator::default()),
            Liar::FalseWatermarks => Box::new(false_watermarks::FalseWatermarks),
            Liar::Flooder => Box::new(flooder::Flooder),
            Liar::JustificationForger => Box::new(justification_forger::JustificationForger::default()),
            Liar::MutatingRelayer => Box::new(mutating_relayer::MutatingRelayer::default()),
            Liar::Replayer => Box::new(replayer::Replayer::default()),
            Liar::Selective => Box::new(selective::Selective),
            Liar::Silent => Box::new(silent::Silent),
            Liar::SlowLeader => Box::new(slow_leader::SlowLeader),
            Liar::Thief => Box::new(thief::Thief),
            Liar::Duplicate => Box::new(duplicate::Duplicate),
            Liar::WrongShare => Box::new(wrong_share::WrongShare),
            Liar::FalsePayload => Box::new(false_payload::FalsePayload::default()),
            Liar::FalseStatus => Box::new(false_status::FalseStatus),
            Liar::OldImpostor => Box::new(old_impostor::OldImpostor),
            Liar::OnlyLeader => Box::new(only_leader::OnlyLeader),
            Liar::RequestFlooder => Box::new(request_flooder::RequestFlooder),
            Liar::Skipper => Box::new(skipper::Skipper),
            Liar::Withholder => Box::new(withholder::Withholder),
        }
    }
}

pub trait Program: std::fmt::Debug {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>);

    /// A packet arrives from another process. The engine receives it, too.
    fn receive(
        &mut self,
        _context: &mut Context<'_>,
        _from: usize,
        _packet: &Packet,
        _out: &mut Vec<Delivery>,
    ) {
    }

    /// Whether it offers that process only Charon's protocol.
    fn poses_as_old(&self, _to: usize) -> bool {
        false
    }
}

pub struct Context<'a> {
    pub me: usize,
    pub peers: &'a [usize],
    pub speaks_fast: bool,
    pub now: Time,
    pub chain: &'a Chain,
    pub spec: &'a Spec,
    pub random: &'a mut Random,
}

#[derive(Clone, Debug)]
pub struct Delivery {
    pub to: usize,
    /// The delay before it is sent.
    pub after_ms: i64,
    pub packet: Packet,
}
