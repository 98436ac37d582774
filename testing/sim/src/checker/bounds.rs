//! Limits of what a node holds in memory.

use duty::{Engine, Holdings, MOST_NAMED_BYTES};

use super::invariant::{Invariant, Verdict, ensure};

/// Slots whose duties may have state: two epochs of the minimal preset, and those ahead.
const SLOTS_ALIVE: usize = 8 * 3 + 2;

/// Kinds of duties with consensus, and with signatures.
const KINDS_AGREED: usize = 5;
const KINDS_SIGNED: usize = 13;

/// The maximum number of assignments per validator in one duty. A validator may be in every sync subcommittee.
const MAX_ASSIGNMENTS: usize = 4;

/// Exits that are kept for a validator and share.
const EXITS: usize = 8;

/// Twice the values that an honest peer names in a duty.
const VALUES: usize = 2;

/// More than the size of any value from the simulated beacon nodes.
const OWN_VALUE_BYTES: usize = 1 << 20;

/// A node holds no more than duties alive × peers × validators.
pub(crate) fn held(node: usize, engine: &Engine, peers: usize, validators: usize) -> Verdict {
    let Holdings {
        epochs,
        agreements,
        values,
        bytes,
        collections,
        partials,
        requests,
        jobs,
        peer_watermarks,
    } = engine.holdings();
    let most_agreements = SLOTS_ALIVE * KINDS_AGREED;
    let most_collections = SLOTS_ALIVE * KINDS_SIGNED + validators * peers * EXITS;
    let most_partials = most_collections * peers * validators * MAX_ASSIGNMENTS;
    let bounds = [
        ("epochs", epochs, 6),
        ("agreements", agreements, most_agreements),
        ("values", values, most_agreements * peers * peers * VALUES),
        ("bytes of values", bytes, peers * MOST_NAMED_BYTES + agreements * OWN_VALUE_BYTES),
        ("collections", collections, most_collections),
        ("partials", partials, most_partials),
        ("requests", requests, 4_096 * 2),
        ("jobs", jobs, 4_096),
        ("peer_watermarks", peer_watermarks, peers * validators),
    ];
    for (what, held, most) in bounds {
        ensure(held <= most, Invariant::MemoryIsBounded, || {
            format!("node {node} holds {held} {what}, at most {most} are allowed")
        })?;
    }
    Ok(())
}
