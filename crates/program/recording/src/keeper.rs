//! The recorded form of the keeper's reports. A signature is left out, since the engine only passes it on.

use cluster::GroupKey;
use duty::{KeeperNews, KeeperReport};
use eth::{Epoch, Root};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::duty_name::{DutyName, duty, duty_name};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report(DutyName, GroupKey, Root, News);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum News {
    Voted(u8, Epoch),
    Signed,
    NoLeaf,
    NoKey,
}

impl Report {
    pub(crate) fn of(report: &KeeperReport) -> Report {
        let news = match report.news {
            KeeperNews::Voted { operator, source } => News::Voted(operator.0, source),
            KeeperNews::Signed(_) => News::Signed,
            KeeperNews::NoLeaf => News::NoLeaf,
            KeeperNews::NoKey => News::NoKey,
        };
        Report(duty_name(report.duty), report.key, report.signing_root, news)
    }

    pub(crate) fn restore(self) -> Result<KeeperReport, String> {
        let Report(name, key, signing_root, news) = self;
        let news = match news {
            News::Voted(operator, source) => KeeperNews::Voted { operator: PeerIndex(operator), source },
            News::Signed => KeeperNews::Signed(Default::default()),
            News::NoLeaf => KeeperNews::NoLeaf,
            News::NoKey => KeeperNews::NoKey,
        };
        Ok(KeeperReport { duty: duty(name)?, key, signing_root, news })
    }
}
