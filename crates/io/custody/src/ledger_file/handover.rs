//! A *handover* is the replacement of the key shares by a key ceremony. This module stores the last epoch in which the old shares may sign.
//! The epoch has its own table in the slashing protection database, which exists only while the epoch is set.

use eth::Epoch;
use rusqlite::Connection;
use slashing::{Handover, HandoverChange};

use super::State;
use super::digest::{Digest, Row};
use super::schema::{CREATE_HANDOVER, from_sql_number, raise_version, sql_number};

/// Reads the ledger's handover, if any, and adds its row to `digest`. A handover sets the last epoch in which the current key shares may
/// sign.
pub(super) fn read(connection: &Connection, digest: &mut Digest) -> rusqlite::Result<Option<Handover>> {
    if !connection.table_exists(None, "turn")? {
        return Ok(None);
    }

    let (last_epoch, slots_per_epoch) =
        connection.query_row("SELECT last_epoch, slots_per_epoch FROM turn WHERE id = 1", [], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })?;
    digest.toggle(Row::Handover { last_epoch, slots_per_epoch });
    Ok(Some(Handover {
        last_epoch: Epoch(from_sql_number(last_epoch)),
        slots_per_epoch: from_sql_number(slots_per_epoch),
    }))
}

impl State<'_> {
    /// Stores or removes the last epoch in which the key shares may sign before new shares take over (the handover). Updates the slashing
    /// DB's checksum to match. The epoch has its own table, which exists only while the epoch is set.
    pub(super) fn change_handover(
        &mut self,
        connection: &Connection,
        change: HandoverChange,
    ) -> rusqlite::Result<()> {
        // A program that reads a lower version could overlook the table.
        raise_version(connection)?;

        if let Some(handover) = self.handover.take() {
            connection.execute_batch("DROP TABLE turn")?;
            // The digest is an XOR of row hashes, so toggling the old row removes it.
            self.digest.toggle(row(handover)?);
        }
        if let HandoverChange::Promised(handover) = change {
            connection.execute_batch(CREATE_HANDOVER)?;
            let last = sql_number(handover.last_epoch.0)?;
            let slots = sql_number(handover.slots_per_epoch)?;
            connection.execute("INSERT INTO turn VALUES (1, ?1, ?2)", [last, slots])?;
            self.digest.toggle(row(handover)?);
            *self.handover = Some(handover);
        }
        Ok(())
    }
}

fn row(handover: Handover) -> rusqlite::Result<Row<'static>> {
    Ok(Row::Handover {
        last_epoch: sql_number(handover.last_epoch.0)?,
        slots_per_epoch: sql_number(handover.slots_per_epoch)?,
    })
}
