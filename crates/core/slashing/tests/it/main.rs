//! Tests of the ledger through its public API.

mod consent;
mod exports;
mod handover;
mod interchange;
mod marks;
mod oracle;
mod power_loss;
mod present;
mod properties;
mod setting;
mod store_faults;
mod vectors;
