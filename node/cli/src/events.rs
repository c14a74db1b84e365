//! `events`: prints a node's event log, and optionally follows it.

use std::fmt::Write as _;
use std::io::Write as _;

use bizra_proto::v1;
use bizra_proto::v1::events_client::EventsClient;
use clap::Args;

use super::client::NodeArgs;
use super::output::{OutputArgs, OutputFormat, is_read};
use super::termination::CliError;
use bizra_node::api::event_json;
use bizra_node::event_store::{Position, PositionError};

/// Print the events of finalized blocks, in order and exactly once.
#[derive(Args, Clone, Debug)]
pub struct EventsCommand {
    /// First event to print, as HEIGHT:INDEX, or HEIGHT for the first event of a block. Use 1 for the start of the
    /// chain. Defaults to the next new event, which requires --follow.
    #[arg(long, value_name = "HEIGHT:INDEX", required_unless_present = "follow", value_parser = position)]
    pub from: Option<Position>,
    /// Keep printing new events until Ctrl-C.
    #[arg(long)]
    pub follow: bool,
    /// Print only events of this type. May be repeated.
    #[arg(long = "type", value_name = "TYPE")]
    pub types: Vec<String>,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options: text or JSON, with one event per line.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl EventsCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let request = v1::SubscribeRequest {
            from: self.from.map(|Position { height, index }| v1::EventPosition { height, index }),
            after: false,
            types: self.types,
            history_only: !self.follow,
        };
        let mut client = EventsClient::new(self.node.connect().await?.channel());
        let mut events = client.subscribe(request).await?.into_inner();
        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        loop {
            // Flush the output before waiting for the next event.
            let next = tokio::select! {
                biased;
                next = events.message() => next,
                () = std::future::ready(()) => {
                    if !is_read(out.flush())? {
                        return Ok(());
                    }
                    events.message().await
                }
            };
            let Some(event) = next? else { break };
            let line = match self.output.output {
                OutputFormat::Text => line(&event),
                OutputFormat::Json => event_json(&event).to_string(),
            };
            if !is_read(writeln!(out, "{line}"))? {
                return Ok(());
            }
        }
        if is_read(out.flush())? && self.follow {
            return Err(CliError::failed("the node ended the stream; use --from to continue after the last event"));
        }
        Ok(())
    }
}

fn position(text: &str) -> Result<Position, PositionError> {
    text.parse().or_else(|error| format!("{text}:0").parse().map_err(|_| error))
}

/// Formats an event as its position, its type, and the other fields sorted by name.
fn line(event: &v1::Event) -> String {
    let mut text = format!("{:>12}  {:<21}", format!("{}:{}", event.height, event.index), event.r#type);
    if let serde_json::Value::Object(fields) = event_json(event) {
        for (name, value) in fields.iter().filter(|(name, _)| !["height", "index", "type"].contains(&name.as_str())) {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            // Writing to a string cannot fail.
            let _ = write!(text, " {name}={value}");
            if name == "definition" {
                let _ = write!(text, " issuer={}", hex::encode(&event.account));
            }
        }
    }
    if let Some(memo) = bizra_node::memo::text(&event.memo) {
        let _ = write!(text, " memoText={memo:?}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printable_memo_is_also_shown_as_text() {
        let of = |memo: &[u8]| line(&v1::Event { memo: memo.to_vec(), ..v1::Event::default() });
        assert!(of(b"104729").ends_with(r#" memo=313034373239 memoText="104729""#));
        assert!(of(b"\x1b[2J").ends_with(" memo=1b5b324a"));
    }
}
