//! The recorded form of what the node has found in blocks.

use duty::{IncludedAttestation, SearchResult};
use eth::{AttestationData, Root, Slot, ValidatorIndex};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Searched {
    since: Slot,
    head: Root,
    head_slot: Slot,
    attestations: Vec<Included>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_duty: Option<Slot>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Included {
    included_in: Slot,
    data: AttestationData,
    validators: Vec<ValidatorIndex>,
}

impl From<SearchResult> for Searched {
    fn from(SearchResult { since, head, head_slot, attestations, first_duty }: SearchResult) -> Searched {
        Searched {
            since,
            head,
            head_slot,
            first_duty,
            attestations: attestations.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<Searched> for SearchResult {
    fn from(Searched { since, head, head_slot, attestations, first_duty }: Searched) -> SearchResult {
        SearchResult {
            since,
            head,
            head_slot,
            first_duty,
            attestations: attestations.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<IncludedAttestation> for Included {
    fn from(IncludedAttestation { included_in, data, validators }: IncludedAttestation) -> Included {
        Included { included_in, data, validators }
    }
}

impl From<Included> for IncludedAttestation {
    fn from(Included { included_in, data, validators }: Included) -> IncludedAttestation {
        IncludedAttestation { included_in, data, validators }
    }
}
