//! Follows the node's `head` event stream and passes each new head to the validator client.

use std::sync::Arc;

use eth::{Root, Slot};
use serde::Deserialize;
use validator_client::Head;

use super::api::Failure;
use super::{RETRY_DELAY, Session};

/// The maximum size of one event.
const EVENT_BYTES: usize = 64 << 10;

/// The data of a `head` event from the Beacon API's event stream, which announces a new head block.
#[derive(Deserialize)]
struct HeadEvent {
    slot: Slot,
    block: Root,
    #[serde(default)]
    previous_duty_dependent_root: Root,
    #[serde(default)]
    current_duty_dependent_root: Root,
    #[serde(default)]
    execution_optimistic: bool,
}

/// Reads head events until the client stops, reopening the stream whenever it ends.
pub(super) async fn follow(session: Arc<Session>) {
    loop {
        if let Err(why) = listen(&session).await {
            tracing::debug!(topic = "vc", %why, "Event stream ended");
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn listen(session: &Session) -> Result<(), Failure> {
    let mut response = session.node.api.stream("eth/v1/events?topics=head").await?;
    let mut buffer = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if buffer.len() + chunk.len() > EVENT_BYTES {
            return Err(Failure::InvalidResponse(format!("an event is longer than {EVENT_BYTES} bytes")));
        }
        buffer.extend(chunk.iter().filter(|byte| **byte != b'\r'));
        while let Some(end) = buffer.windows(2).position(|pair| pair == b"\n\n") {
            let event: Vec<u8> = buffer.drain(..end + 2).collect();
            if let Some(head) = head_in(&event) {
                session.client.saw(head);
            }
        }
    }
    Ok(())
}

/// Parses a server-sent event. Returns `None` for comments and for events other than `head`.
fn head_in(event: &[u8]) -> Option<Head> {
    let text = std::str::from_utf8(event).ok()?;
    let field = |name: &str| text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim_start()));
    let is_head = field("event:") == Some("head");
    let event: HeadEvent = serde_json::from_str(field("data:")?).ok()?;
    is_head.then_some(Head {
        slot: event.slot,
        block: event.block,
        previous_dependent_root: event.previous_duty_dependent_root,
        current_dependent_root: event.current_duty_dependent_root,
        is_optimistic: event.execution_optimistic,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_heads_are_received() {
        let block = Root([0xAB; 32]);
        let event = |event: &str, slot: u64| {
            format!("event:{event}\ndata:{{\"slot\":\"{slot}\",\"block\":\"{block}\",\"state\":\"0x\"}}\n\n")
        };
        let head = |slot| Some(Head { slot: Slot(slot), block, ..Head::default() });
        assert_eq!(head_in(event("head", 8).as_bytes()), head(8));
        assert_eq!(head_in(event(" head", 7).replace("data:", "data: ").as_bytes()), head(7));
        let roots = r#""previous_duty_dependent_root":"ROOT","current_duty_dependent_root":"ROOT","state""#;
        let dependent = event("head", 9).replace("\"state\"", &roots.replace("ROOT", &block.to_string()));
        let expected = Head {
            slot: Slot(9),
            block,
            previous_dependent_root: block,
            current_dependent_root: block,
            ..Head::default()
        };
        assert_eq!(head_in(dependent.as_bytes()), Some(expected));
        assert_eq!(head_in(event("block", 7).as_bytes()), None);
        assert_eq!(head_in(b": keep alive\n\n"), None);
        assert_eq!(head_in(b"event: head\ndata: nonsense\n\n"), None);
        assert_eq!(head_in(b"\xFF\xFE\n\n"), None);
    }
}
