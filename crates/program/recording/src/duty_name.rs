//! The recorded form of a duty.

use duty::{Duty, DutyKind};
use eth::Slot;

/// The recorded form of a duty: its slot, and the numeric code of its kind.
pub(super) type DutyName = (Slot, u8);

pub(super) fn duty_name(duty: Duty) -> DutyName {
    (duty.slot, duty.kind.number())
}

pub(super) fn duty((slot, number): DutyName) -> Result<Duty, String> {
    let kind = DutyKind::from_number(number.into()).ok_or_else(|| format!("unknown duty type {number}"))?;
    Ok(Duty::new(slot, kind))
}
