//! `dates.json`, which keeps a keeper from voting twice at one position if its clock goes back.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use threshold_xmss::signing::Dates;

use super::directory::replace;

const FORMAT: u64 = 1;

/// A note has 600 bytes for each key.
const MAX_BYTES: u64 = 16 << 20;

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u64,
    dates: Dates,
    /// SHA-256 of `dates`. A flipped bit could free a used position, or give up years.
    checksum: eth::Root,
}

pub(super) struct DatesPath(PathBuf);

impl DatesPath {
    pub(super) fn of(root: &Path) -> DatesPath {
        DatesPath(root.join("dates.json"))
    }

    /// A missing or damaged file counts as a disk that was rolled back, which the rules allow for.
    pub(super) fn read(&self) -> Dates {
        let mut bytes = Vec::new();
        let _ = File::open(&self.0).and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes));

        let stored = serde_json::from_slice::<Stored>(&bytes)
            .ok()
            .filter(|it| it.format == FORMAT && it.checksum == checksum(&it.dates));
        stored.map(|stored| stored.dates).unwrap_or_default()
    }

    pub(super) fn write(&self, dates: &Dates) -> std::io::Result<()> {
        replace(
            &self.0,
            &serde_json::to_vec(&Stored { format: FORMAT, dates: dates.clone(), checksum: checksum(dates) })?,
        )
    }
}

fn checksum(dates: &Dates) -> eth::Root {
    eth::Root(Sha256::digest(serde_json::to_vec(dates).expect("all keys are text")).into())
}

#[cfg(test)]
mod tests {
    use threshold_xmss::PublicKey;
    use threshold_xmss::signing::Note;

    use super::*;

    #[test]
    fn the_first_format_opens_and_a_changed_file_does_not() {
        let place = tempfile::tempdir().expect("a directory");
        let file = DatesPath::of(place.path());
        let dates = Dates {
            newest: 7,
            note: Some(Note { slot: 230, free: [(PublicKey([1; 40]), [260, 262].into())].into() }),
        };

        let inner =
            format!(r#"{{"newest":7,"note":{{"slot":230,"free":{{"0x{}":[260,262]}}}}}}"#, "01".repeat(40));
        let sample = format!(
            r#"{{"format":1,"dates":{inner},"checksum":"{}"}}"#,
            eth::Root(Sha256::digest(&inner).into())
        );
        file.write(&dates).expect("written");
        assert_eq!((std::fs::read_to_string(&file.0).ok(), file.read()), (Some(sample.clone()), dates));

        std::fs::write(&file.0, sample.replace("262", "261")).expect("written");
        assert_eq!(file.read(), Dates::default());
    }
}
