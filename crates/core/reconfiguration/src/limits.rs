//! Size and time limits for the cluster changes that operators suggest, and for the messages about them (docs/protocol/changes.md).

/// The default time until a suggested cluster change expires, in seconds. The operator who suggests it can choose another lifetime.
pub const USUAL_LIFETIME_S: u64 = 7 * 86_400;

/// The maximum time from when an operator suggests a cluster change until it expires, in seconds.
pub const LIFETIME_S: u64 = 30 * 86_400;

/// How far in the future a suggested change may be dated, in seconds. This allows for its author's clock being ahead.
pub const CLOCK_TOLERANCE_S: u64 = 60;

/// How many seconds an operator's suggested cluster change is kept after it has expired, so that operators can see its outcome.
pub const AFTER_EXPIRY_S: u64 = 86_400;

/// The maximum number of suggested cluster changes that a node keeps from one operator. The node rejects further suggestions from that
/// operator.
///
/// Completed and declined changes count too. The node must remember a change until its expiry time, or someone could replay it. The node
/// then keeps the change for one more day, so that operators can see the outcome.
pub const PER_AUTHOR: usize = 32;

/// The maximum number of validators in one operator's request to exit or remove validators, or to change their fee recipient or gas limit.
pub const VALIDATORS: usize = 10_000;

/// The maximum number of fee groups in one cluster change. A fee group is a list of validators that get the same fee recipient and gas
/// limit.
pub const GROUPS: usize = 1_000;

/// The maximum number of validators that one suggested cluster change may add.
pub const NEW_VALIDATORS: usize = 1_000;

/// The maximum number of operators that one cluster change may add.
pub const NEWCOMERS: usize = 16;

/// The maximum number of network addresses for a joining operator.
pub const ADDRESSES: usize = 8;

/// The maximum length of a joining operator's network address, in characters.
pub const ADDRESS_CHARACTERS: usize = 200;

/// The maximum length, in characters, of the encryption key in an operator's request for exit files. Partial exit signatures are encrypted
/// to this key, so that only that operator can combine them.
pub const RECIPIENT_CHARACTERS: usize = 2_048;

/// The maximum size in bytes of one signed message about a cluster change.
///
/// Such a message can carry one partial signature for each validator in the change, up to the limit of [`VALIDATORS`]. That many signatures
/// take about half of this size.
pub const MESSAGE_BYTES: usize = 4 << 20;

/// The maximum number of signed messages about cluster changes, such as approvals, in one response to a peer that asks for those it is
/// missing.
pub const RESPONSE_MESSAGES: usize = 64;

/// The maximum size in bytes of one response to a peer that asks for the messages about cluster changes that it is missing.
pub const MAX_RESPONSE_BYTES: usize = 2 * MESSAGE_BYTES;

/// The maximum size in bytes of one query in which a node asks a peer for the messages about cluster changes that it is missing.
pub const QUERY_BYTES: usize = 1 << 20;
