//! A message for the operator, before it is put into the form of a service.

use diagnosis::status::Level;
use serde::Serialize;

/// The most alerts of a message. It bounds what waits for a receiver that is away.
const MOST_ALERTS: usize = 32;

/// The alerts that the text of a message spells out.
const SPELLED_OUT: usize = 6;

/// The most characters that are kept of a text which somebody else has chosen.
const FOREIGN_CHARACTERS: usize = 160;

/// One thing that the operator is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Alert {
    /// The same at the beginning and the end of a trouble.
    pub(super) key: String,
    pub(super) state: State,
    pub(super) level: Level,
    pub(super) title: String,
    /// What to do, in sentences.
    #[serde(rename = "remedy")]
    pub(super) help: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    Begun,
    Ended,
    /// Something has happened that has no end, such as a block.
    #[serde(rename = "news")]
    Event,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    /// Unix seconds.
    pub(super) time: u64,
    /// The worst comes first.
    pub(super) alerts: Vec<Alert>,
    /// How many more there were.
    left_out: usize,
    /// The cluster's margin, unless the node waits for its beacon node.
    pub(super) margin: Option<String>,
}

impl Message {
    pub(super) fn new(time: u64, mut alerts: Vec<Alert>, margin: Option<String>) -> Message {
        alerts.sort_by_key(|alert| std::cmp::Reverse(alert.level));
        let left_out = alerts.len().saturating_sub(MOST_ALERTS);
        alerts.truncate(MOST_ALERTS);
        Message { time, alerts, left_out, margin }
    }

    /// One message in place of this one, which has not been delivered, and a later one. Of each trouble the latest word counts.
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

    /// What follows the title. The margin comes early, because a phone shows only the first lines.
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

/// A text that a peer has chosen, as one short line in which no app finds a mention, a link or a command. Apps look for these even in
/// plain text, so the characters that begin them are replaced by ones that look alike.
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
