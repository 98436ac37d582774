//! Parses alert receiver URLs, and formats a message as the request that each service expects.

use std::fmt;
use std::str::FromStr;

use diagnosis::status::Level;
use serde_json::{Value, json};
use url::Url;

use super::message::Message;

/// The maximum size of a message's text. ntfy turns a message of more than 4,096 bytes into an attachment, and Telegram rejects more than
/// 4,096 characters.
const MOST_BYTES: usize = 4_000;
/// The maximum size of a message's text for Discord, which rejects more than 2,000 characters.
const MOST_BYTES_OF_DISCORD: usize = 2_000;
/// Discord's message flag that disables link previews.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

const SERVICES: [(Service, &str); 5] = [
    (Service::Ntfy, "ntfy"),
    (Service::Telegram, "telegram"),
    (Service::Discord, "discord"),
    (Service::Slack, "slack"),
    (Service::Json, "json"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    Ntfy,
    Telegram,
    Discord,
    Slack,
    Json,
}

/// A destination for alerts, parsed from a `--notify` URL. The URL is a secret, so `Display` shows only the service and the host, and there
/// is no `Debug`.
#[derive(Clone)]
pub struct Receiver {
    pub(super) service: Service,
    url: Url,
}

pub(super) struct Request {
    pub(super) url: Url,
    pub(super) content_type: &'static str,
    pub(super) body: String,
}

impl FromStr for Receiver {
    /// The error message, which never quotes the secret URL.
    type Err = String;

    fn from_str(text: &str) -> Result<Receiver, String> {
        let named = SERVICES
            .iter()
            .find_map(|(service, name)| Some((*service, text.strip_prefix(name)?.strip_prefix('+')?)));
        let address = named.map_or(text, |(_, address)| address);
        if !address.starts_with("https://") && !address.starts_with("http://") {
            return Err("the URL must start with https:// or http://. For a self-hosted server, prefix it with ntfy+, telegram+, discord+, \
                 slack+ or json+"
                .to_owned());
        }
        let url = Url::parse(address).map_err(|why| why.to_string())?;
        let host = url.host_str().unwrap_or_default();
        let public = match host {
            "ntfy.sh" => Some(Service::Ntfy),
            "api.telegram.org" => Some(Service::Telegram),
            "discord.com" | "ptb.discord.com" | "canary.discord.com" | "discordapp.com" => {
                Some(Service::Discord)
            }
            "hooks.slack.com" => Some(Service::Slack),
            _ => None,
        };
        if public.is_some() && url.scheme() != "https" {
            return Err(
                "the URL must start with https://, otherwise its secret is sent unencrypted".to_owned()
            );
        }
        let by_name = if host.starts_with("ntfy.") { Some(Service::Ntfy) } else { None };
        let service = named.map(|(service, _)| service).or(public).or(by_name).unwrap_or(Service::Json);
        let receiver = Receiver { service, url };
        receiver.what_is_missing().map_or(Ok(receiver), |why| Err(why.to_owned()))
    }
}

impl fmt::Display for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = SERVICES.iter().find(|(service, _)| *service == self.service).map_or("", |(_, name)| name);
        let shown = if self.service == Service::Json { shown_webhook } else { https::web::shown };
        write!(f, "{name}+{}", shown(&self.url))
    }
}

/// Formats a generic webhook's URL for display, showing only the last two labels of its host. Some services put their secret in a
/// subdomain.
pub fn shown_webhook(url: &Url) -> String {
    without_subdomain(https::web::shown(url), url)
}

/// Shortens the URL's host to its last two labels wherever it appears in `text`. Certificate errors may contain the host, whose subdomain
/// can be a secret.
pub(super) fn without_subdomain(text: String, url: &Url) -> String {
    let domain = url.domain().unwrap_or_default();
    match domain.trim_end_matches('.').rmatch_indices('.').nth(1) {
        Some((end, _)) => text.replace(domain, &format!("…{}", &domain[end..])),
        None => text,
    }
}

impl Receiver {
    fn what_is_missing(&self) -> Option<&'static str> {
        let path = self.url.path();
        let topic = path.rsplit('/').next().unwrap_or_default();
        let is_of_topic = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        match self.service {
            Service::Ntfy if !(1..=64).contains(&topic.len()) || !topic.bytes().all(is_of_topic) => Some(
                "an ntfy URL must end with a topic of at most 64 letters, digits, - and _, as in https://ntfy.sh/TOPIC",
            ),
            Service::Telegram
                if !path.contains("/bot") || topic != "sendMessage" || self.chat().is_none() =>
            {
                Some(
                    "a Telegram URL must look like https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
                )
            }
            Service::Discord if !path.contains("/webhooks/") => {
                Some("a Discord URL must be a webhook: https://discord.com/api/webhooks/ID/TOKEN")
            }
            _ => None,
        }
    }

    fn chat(&self) -> Option<String> {
        let chat = self.url.query_pairs().find(|(name, chat)| name == "chat_id" && !chat.is_empty());
        chat.map(|(_, chat)| chat.into_owned())
    }

    /// Builds the request that delivers `message` to this receiver. `sender` identifies this node and its cluster.
    pub(super) fn request(&self, message: &Message, sender: &str) -> Request {
        let title = message.title();
        let text = message.text(sender);
        let mut url = self.url.clone();
        let (word, priority, tag) = match message.level() {
            Level::Good => ("✅", "3", "white_check_mark"),
            Level::Poor => ("⚠️", "4", "warning"),
            Level::Wrong => ("🚨", "5", "rotating_light"),
        };
        let whole = format!("{word} {title}\n{text}");
        let body = match self.service {
            Service::Ntfy => {
                // Not as headers, which are unsafe for other characters than ASCII.
                let title = cut(title, 250);
                url.query_pairs_mut().extend_pairs([("title", title), ("priority", priority), ("tags", tag)]);
                let body = cut(&text, MOST_BYTES).to_owned();
                return Request { url, content_type: "text/plain; charset=utf-8", body };
            }
            Service::Telegram => {
                // Further parameters, such as the thread, move into the body too. Without a `parse_mode` the text has no markup.
                let given = self.url.query_pairs().filter(|(name, _)| name != "parse_mode");
                let mut body =
                    Value::from_iter(given.map(|(name, value)| (name.into_owned(), value.into_owned())));
                body["text"] = cut(&whole, MOST_BYTES).into();
                body["link_preview_options"] = json!({ "is_disabled": true });
                url.set_query(None);
                body
            }
            Service::Discord => {
                // Otherwise Discord reports no error for a message that it does not save.
                url.query_pairs_mut().append_pair("wait", "true");
                let mut escaped = String::new();
                for character in whole.chars() {
                    if "\\*_~|[]<".contains(character) {
                        escaped.push('\\');
                    }
                    escaped.push(character);
                }
                let content = cut(&escaped, MOST_BYTES_OF_DISCORD);
                json!({ "content": content, "allowed_mentions": { "parse": [] }, "flags": SUPPRESS_EMBEDS })
            }
            Service::Slack => {
                let escaped = whole.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": cut(&escaped, MOST_BYTES), "mrkdwn": false, "unfurl_links": false })
            }
            Service::Json => json!({
                "time": message.time, "sender": sender, "level": message.level(), "title": title, "text": text,
                "margin": message.margin, "alerts": message.alerts(),
            }),
        };
        Request { url, content_type: "application/json", body: body.to_string() }
    }
}

fn cut(text: &str, most_bytes: usize) -> &str {
    (0..=most_bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::message::tests::alert;
    use super::*;

    const TELEGRAM: &str = "https://api.telegram.org/bot1:Hunter2/sendMessage?chat_id=-7";
    const DISCORD: &str = "https://discord.com/api/webhooks/1/Hunter2";
    const SLACK: &str = "https://hooks.slack.com/services/T/B/Hunter2";

    fn request(address: &str, title: &str) -> Request {
        let message = Message::new(9, vec![alert("node/2", Level::Poor, title)], Some("3 of 4".to_owned()));
        address.parse::<Receiver>().expect("an address").request(&message, "me")
    }

    fn sent(address: &str) -> (String, Value) {
        let request = request(address, "<!here> *a*");
        (request.url.into(), serde_json::from_str(&request.body).unwrap_or(request.body.into()))
    }

    #[test]
    fn the_service_follows_from_the_host_or_a_prefix_and_no_secret_is_shown() {
        for (address, shown) in [
            ("https://ntfy.sh/Hunter2", "ntfy+https://ntfy.sh/…"),
            ("https://:Hunter2@ntfy.example.org/topic", "ntfy+https://ntfy.example.org/…"),
            ("ntfy+http://192.0.2.1:8080/below/Hunter2", "ntfy+http://192.0.2.1:8080/…"),
            (TELEGRAM, "telegram+https://api.telegram.org/…"),
            (DISCORD, "discord+https://discord.com/…"),
            (SLACK, "slack+https://hooks.slack.com/…"),
            ("https://discord.com.example.org?key=Hunter2", "json+https://….example.org"),
            ("https://hunter2.example.org.:8443/a", "json+https://….example.org.:8443/…"),
            ("https://example.org", "json+https://example.org"),
            ("http://192.0.2.1/Hunter2", "json+http://192.0.2.1/…"),
        ] {
            assert_eq!(address.parse::<Receiver>().expect(address).to_string(), shown);
        }
    }

    #[test]
    fn an_address_that_cannot_work_is_refused_with_the_right_form() {
        for (address, help) in [
            ("ntfy.sh/Hunter2", "https://"),
            ("tgram://Hunter2", "telegram+"),
            ("http://ntfy.sh/Hunter2", "unencrypted"),
            ("https://ntfy.sh/", "TOPIC"),
            ("https://ntfy.sh/Hunter2!", "TOPIC"),
            ("https://api.telegram.org/botHunter2/sendMessage", "chat_id"),
            ("https://discord.com/channels/Hunter2", "webhook"),
            ("https://a:Hunter2#@example.org", "port"),
        ] {
            let why = address.parse::<Receiver>().err().expect(address);
            assert!(why.contains(help) && !why.contains("Hunter2"), "{why}");
        }
    }

    #[test]
    fn each_service_gets_its_own_form_with_markup_and_mentions_switched_off() {
        let text = "3 of 4.\nAct.\nFrom me.";
        assert_eq!(
            sent("https://ntfy.sh/topic?auth=a"),
            (
                "https://ntfy.sh/topic?auth=a&title=%3C%21here%3E+*a*&priority=4&tags=warning".to_owned(),
                json!(text)
            )
        );
        assert_eq!(
            sent(&format!("{TELEGRAM}&parse_mode=HTML")),
            (
                TELEGRAM.replace("?chat_id=-7", ""),
                json!({ "chat_id": "-7", "text": format!("⚠️ <!here> *a*\n{text}"), "link_preview_options": { "is_disabled": true } })
            )
        );
        assert_eq!(
            sent(DISCORD),
            (
                format!("{DISCORD}?wait=true"),
                json!({ "content": format!("⚠️ \\<!here> \\*a\\*\n{text}"), "allowed_mentions": { "parse": [] }, "flags": 4 })
            )
        );
        assert_eq!(
            sent(SLACK).1,
            json!({ "text": format!("⚠️ &lt;!here&gt; *a*\n{text}"), "mrkdwn": false, "unfurl_links": false })
        );
        assert_eq!(
            sent("https://example.org/hook").1,
            json!({
                "time": 9, "sender": "me", "level": "poor", "title": "<!here> *a*", "text": text, "margin": "3 of 4",
                "alerts": [{ "key": "node/2", "state": "begun", "level": "poor", "title": "<!here> *a*", "remedy": "Act." }],
            })
        );
    }

    #[test]
    fn a_long_message_is_cut_to_the_limit_of_its_service() {
        for (address, field, most) in
            [(TELEGRAM, "text", 4_096), (DISCORD, "content", 2_000), (SLACK, "text", 4_000)]
        {
            let body: Value =
                serde_json::from_str(&request(address, &"*é&".repeat(9_000)).body).expect("JSON");
            assert!((most / 2..=most).contains(&body[field].as_str().expect("text").len()), "{address}");
        }
    }
}
