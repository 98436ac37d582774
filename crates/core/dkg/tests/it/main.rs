//! Ceremonies of whole clusters in one thread.

mod changing;
mod cheating;
mod earlier;
mod endorsing;
mod every_change;
mod handover;
mod interrupted;
mod limits;
mod lying;
mod making;
mod missed_end;
mod order;
mod reconnecting;
mod secrecy;
mod waiting;
