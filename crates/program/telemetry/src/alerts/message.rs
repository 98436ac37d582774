//! An alert message for the operator, before it is formatted for a particular service.

use diagnosis::status::Level;
use serde::Serialize;

/// The maximum number of alerts in a message. Undelivered messages are merged into one, so this also bounds the backlog for an unreachable
/// receiver.
const MOST_ALERTS: usize = 32;

/// The number of alerts that a message's text shows in full. The rest are only counted.
const SPELLED_OUT: usize = 6;

/// The length, in characters, to which text chosen by a peer is truncated before it is included in an alert.
const FOREIGN_CHARACTERS: usize = 160;

/// One notification for the operator: a problem that started or ended, or a one-off event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Alert {
    /// Identifies the problem or event. A problem's start and end alerts have the same key.
    pub(super) key: String,
    pub(super) state: State,
    pub(super) level: Level,
    pub(super) title: String,
    /// What the operator should do, in full sentences.
    #[serde(rename = "remedy")]
    pub(super) help: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    Begun,
    Ended,
    /// A one-off event that has no later resolution, such as a block proposal.
    #[serde(rename = "news")]
    Event,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    /// When the message was created, in Unix seconds.
    pub(super) time: u64,
    /// The message's alerts, most severe first.
    pub(super) alerts: Vec<Alert>,
    /// The number of alerts that were dropped because the message was full.
    left_out: usize,
    /// A summary of how many more node failures the cluster can tolerate. `None` in a test message, and while the node is still starting,
    /// for example while it waits for its beacon node.
    pub(super) margin: Option<String>,
}

impl Message {
    pub(super) fn new(time: u64, mut alerts: Vec<Alert>, margin: Option<String>) -> Message {
        alerts.sort_by_key(|alert| std::cmp::Reverse(alert.level));
        let left_out = alerts.len().saturating_sub(MOST_ALERTS);
        alerts.truncate(MOST_ALERTS);
        Message { time, alerts, left_out, margin }
    }

    /// Merges a later message into this undelivered one. If both have an alert with the same key, the later alert wins.
    pub(super) fn followed_by(mut self, later: Message) -> Message {
        self.alerts.retain(|old| later.alerts.iter().all(|new| new.key != old.key));
        let mut both = Message::new(later.time, [later.alerts, self.alerts].concat(), later.margin);
        both.left_out += self.left_out + later.left_out;
        both
    }

    pub(super) fn alerts(&self) -> &[Alert] {
        &self.alerts
    }

    pub(super) fn level(&self) -> Level {
        self.alerts.first().map_or(Level::Good, |worst| worst.level)
    }

    pub(super) fn title(&self) -> &str {
        self.alerts.first().map_or("", |worst| &worst.title)
    }

    /// Returns the message body that follows the title. It starts with how many more node failures the cluster can tolerate, because a
    /// phone shows only the first lines.
    pub(super) fn text(&self, sender: &str) -> String {
        // The title of an outage already has it.
        let margin = self.margin.iter().filter(|margin| !self.title().ends_with(*margin));
        let mut lines = Vec::from_iter(margin.map(|margin| format!("{margin}.")));
        let mut reported_fixes = Vec::new();
        for (position, alert) in self.alerts.iter().take(SPELLED_OUT).enumerate() {
            let help = if reported_fixes.contains(&&alert.help) { "" } else { &alert.help };
            reported_fixes.push(&alert.help);
            let line = if position == 0 { help.to_owned() } else { format!("{}. {help}", alert.title) };
            lines.push(line.trim_end().to_owned());
        }
        let more = self.alerts.len().saturating_sub(SPELLED_OUT) + self.left_out;
        if more > 0 {
            lines.push(format!("Plus {more} more: run `phalanx status`."));
        }
        lines.push(format!("From {sender}."));
        lines.retain(|line| !line.is_empty());
        lines.join("\n")
    }
}

/// Sanitises text chosen by a peer into one short line in which no chat app finds a mention, a link or a command. Apps detect these even in
/// plain text, so their trigger characters are replaced with lookalikes.
pub(super) fn inert(text: &str) -> String {
    let following = text.chars().skip(1).chain([' ']);
    // One dot makes a number, and a second one may make an IPv4 address.
    let mut is_in_fraction = false;
    let harmless = |(character, next): (char, char)| {
        let is_in_address = is_in_fraction && next.is_numeric();
        is_in_fraction = character == '.' || (is_in_fraction && character.is_numeric());
        match character {
            '@' => '＠',
            '#' => '＃',
            '/' => '∕',
            '`' => '\'',
            '.' if next.is_alphabetic() || is_in_address => '․',
            _ if character.is_alphanumeric() || character.is_ascii_graphic() || "…→".contains(character) => {
                character
            }
            _ => ' ',
        }
    };
    text.chars().zip(following).map(harmless).take(FOREIGN_CHARACTERS).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::alerts) fn alert(key: &str, level: Level, title: &str) -> Alert {
        let state = if level == Level::Good { State::Ended } else { State::Begun };
        Alert { key: key.to_owned(), state, level, title: title.to_owned(), help: "Act.".to_owned() }
    }

    #[test]
    fn a_message_begins_with_the_worst_and_names_each_fix_once() {
        let alerts = vec![alert("a", Level::Poor, "A is down"), alert("b", Level::Wrong, "It stands still")];
        let message = Message::new(0, alerts, Some("2 of 4 nodes".to_owned()));
        assert_eq!((message.title(), message.level()), ("It stands still", Level::Wrong));
        assert_eq!(message.text("me"), "2 of 4 nodes.\nAct.\nA is down.\nFrom me.");
    }

    #[test]
    fn what_waits_for_a_receiver_is_one_bounded_message_with_the_latest_word_on_each_problem() {
        let of = |key: &str, level| Message::new(0, vec![alert(key, level, key)], None);
        let both = of("a", Level::Wrong).followed_by(of("a", Level::Good));
        assert_eq!(both, of("a", Level::Good));
        let flood = (0..1_000).map(|number| of(&number.to_string(), Level::Poor));
        let all = flood.fold(of("worst", Level::Wrong), Message::followed_by);
        assert_eq!((all.title(), all.alerts().len()), ("worst", MOST_ALERTS));
        assert!(all.text("me").ends_with("Plus 995 more: run `phalanx status`.\nFrom me."));
    }

    #[test]
    fn text_of_peers_has_no_mention_link_or_second_line() {
        assert_eq!(inert("@all #x /start\n\u{202e}`a.com` 0.5"), "＠all ＃x ∕start  'a․com' 0.5");
        assert_eq!(inert("192.0.2.1:80 has 1.5 or 2.5."), "192.0․2․1:80 has 1.5 or 2.5.");
        assert_eq!(inert(&"é".repeat(999)).chars().count(), FOREIGN_CHARACTERS);
    }
}
