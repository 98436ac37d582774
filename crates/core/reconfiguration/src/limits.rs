//! The limits of suggestions (docs/protocol/changes.md).

/// How many seconds a suggestion waits for approvals by default. Its author can choose another lifetime.
pub const USUAL_LIFETIME_S: u64 = 7 * 86_400;

/// The longest time that a suggestion may wait for approvals, in seconds.
pub const LIFETIME_S: u64 = 30 * 86_400;

/// How far the author's clock may be ahead, in seconds.
pub const CLOCK_TOLERANCE_S: u64 = 60;

/// How many seconds a suggestion is kept after it has expired, so that operators can see its outcome.
pub const AFTER_EXPIRY_S: u64 = 86_400;

/// The most suggestions that a node keeps per author. A closed suggestion counts towards this limit until it expires. If the node forgot it
/// earlier, someone could replay it.
pub const PER_AUTHOR: usize = 32;

/// The maximum number of validators in one suggested fee change or exit.
pub const VALIDATORS: usize = 10_000;

/// The maximum number of (fee recipient, gas limit) pairs in one suggestion.
pub const GROUPS: usize = 1_000;

/// The most validators that one suggestion may add.
pub const NEW_VALIDATORS: usize = 1_000;

/// The most operators that one suggestion may add.
pub const NEWCOMERS: usize = 16;

/// The most network addresses of a new operator.
pub const ADDRESSES: usize = 8;

/// The most characters in a new operator's network address.
pub const ADDRESS_CHARACTERS: usize = 200;

/// The maximum length of the public key to which exit signatures are encrypted.
pub const RECIPIENT_CHARACTERS: usize = 2_048;

/// The most bytes in one statement. The signatures of [`VALIDATORS`] validators take about half of this.
pub const MESSAGE_BYTES: usize = 4 << 20;

/// The most statements in one answer to a peer.
pub const RESPONSE_MESSAGES: usize = 64;

/// The most bytes in one answer to a peer.
pub const MAX_RESPONSE_BYTES: usize = 2 * MESSAGE_BYTES;

/// The most bytes in one question to a peer.
pub const QUERY_BYTES: usize = 1 << 20;
