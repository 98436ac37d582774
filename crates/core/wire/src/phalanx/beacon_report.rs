//! Encodes and decodes a node's report on its beacon nodes (docs/protocol/fast-wire.md). Identical checkpoints are written once, in a
//! table, and are referred to by index.

use duty::beacon_nodes::{BeaconReport, Checkpoints, ClientCode, Clients, Condition, EndpointReport, Role};
use eth::{Checkpoint, Epoch, Root, Slot};

use super::reader::{Reader, put_number, put_optional};
use crate::reject::Reject;

/// A bit in the flags byte of a `BeaconReport`. It is set if the sender uses `--two-client-rule`: it accepts source and target checkpoints
/// only if two different consensus clients and two different execution clients agree on them.
const TWO_CLIENTS: u8 = 1;

/// The flag for a beacon node that is missing the latest blocks. Lag alone can make its source and target checkpoints differ from those of
/// other beacon nodes, so a difference does not indicate a chain split.
const IS_TRAILING: u8 = 1;

/// The maximum number of distinct source and target checkpoint pairs in a node's report on its beacon nodes. There is one per beacon node,
/// plus the pair that the node has accepted after comparing its beacon nodes.
const MOST_CHECKPOINTS: usize = BeaconReport::MOST_ENDPOINTS + 1;

pub(super) fn put_report(report: &BeaconReport, out: &mut Vec<u8>) {
    let endpoints = &report.endpoints[..report.endpoints.len().min(BeaconReport::MOST_ENDPOINTS)];
    let mut table: Vec<Checkpoints> = Vec::new();
    for checkpoints in report.confirmed.into_iter().chain(endpoints.iter().filter_map(|one| one.checkpoints))
    {
        if !table.contains(&checkpoints) {
            table.push(checkpoints);
        }
    }
    let place =
        |wanted| (1..=u8::MAX).zip(&table).find(|(_, one)| Some(**one) == wanted).map_or(0, |found| found.0);
    out.extend([if report.two_clients { TWO_CLIENTS } else { 0 }, report.quorum.unwrap_or(0)]);
    put_optional(report.head_slot.map(|slot| slot.0), out);
    put_number(table.len() as u64, out);
    for checkpoint in table.iter().flat_map(|checkpoints| [checkpoints.source, checkpoints.target]) {
        put_number(checkpoint.epoch.0, out);
        out.extend(checkpoint.root.0);
    }
    out.push(place(report.confirmed));
    put_number(endpoints.len() as u64, out);
    for EndpointReport { role, clients, condition, checkpoints, is_trailing } in endpoints {
        let flags = if *is_trailing { IS_TRAILING } else { 0 };
        out.extend([flags, role_number(*role), condition_number(*condition), place(*checkpoints)]);
        for client in [clients.consensus, clients.execution] {
            out.extend(client.map_or(*b"XX", ClientCode::letters));
        }
    }
}

/// Decodes a peer's report on its beacon nodes. For forward compatibility, unknown bits in the flag bytes are ignored. An unknown beacon
/// node role reads as `Role::Spare`, the lowest priority, and an unknown health state reads as `Condition::Unreliable`.
pub(super) fn report(reader: &mut Reader<'_>) -> Result<BeaconReport, Reject> {
    let [flags, quorum] = reader.array()?;
    let head_slot = reader.optional()?.map(Slot);
    let table = read_list(reader, MOST_CHECKPOINTS, |reader| {
        Ok(Checkpoints { source: read_checkpoint(reader)?, target: read_checkpoint(reader)? })
    })?;
    let at = |place: u8| {
        let listed =
            |index| table.get(index).copied().ok_or(Reject::Malformed("report: no such checkpoints"));
        usize::from(place).checked_sub(1).map(listed).transpose()
    };
    let confirmed = at(reader.byte()?)?;
    let endpoints = read_list(reader, BeaconReport::MOST_ENDPOINTS, |reader| {
        let [flags, role, condition, place] = reader.array()?;
        let role = [Role::Main, Role::Fallback].into_iter().find(|known| role_number(*known) == role);
        let condition = Condition::ALL.into_iter().find(|known| condition_number(*known) == condition);
        let consensus = ClientCode::new(reader.array()?);
        let execution = ClientCode::new(reader.array()?);
        Ok(EndpointReport {
            role: role.unwrap_or(Role::Spare),
            clients: Clients { consensus, execution },
            condition: condition.unwrap_or(Condition::Unreliable),
            checkpoints: at(place)?,
            is_trailing: flags & IS_TRAILING != 0,
        })
    })?;
    reader.skip_extension()?;
    let quorum = if quorum > 0 { Some(quorum) } else { None };
    let two_clients = flags & TWO_CLIENTS != 0;
    Ok(BeaconReport { endpoints, confirmed, head_slot, quorum, two_clients })
}

fn read_list<T>(
    reader: &mut Reader<'_>,
    limit: usize,
    entry: impl Fn(&mut Reader<'_>) -> Result<T, Reject>,
) -> Result<Vec<T>, Reject> {
    match reader.count()? {
        count if count > limit => Err(Reject::TooManyEntries { limit }),
        count => (0..count).map(|_| entry(reader)).collect(),
    }
}

fn read_checkpoint(reader: &mut Reader<'_>) -> Result<Checkpoint, Reject> {
    Ok(Checkpoint { epoch: Epoch(reader.number()?), root: Root(reader.array()?) })
}

const fn role_number(role: Role) -> u8 {
    match role {
        Role::Main => 0,
        Role::Fallback => 1,
        Role::Spare => 2,
    }
}

const fn condition_number(condition: Condition) -> u8 {
    match condition {
        Condition::Healthy => 0,
        Condition::Idle => 1,
        Condition::Syncing => 2,
        Condition::Behind => 3,
        Condition::Unreliable => 4,
        Condition::NoExecution => 5,
        Condition::OtherFork => 6,
        Condition::Down => 7,
    }
}
