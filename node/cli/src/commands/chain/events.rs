//! `events`: prints a node's event log, and optionally follows it.

use std::fmt::Write as _;
use std::io::Write as _;

use bizra_client::{Address, AssetId, Update, WatchOptions};
use bizra_node::api::event_json;
use bizra_node::description::escape;
use bizra_node::event_store::{Cursor, Position, PositionError};
use bizra_proto::v1;
use clap::Args;
use serde_json::Value;

use crate::connection::NodeArgs;
use crate::output::{OutputArgs, OutputFormat, is_read, terminal};
use crate::signing::account;
use crate::termination::CliError;

/// The fields of an event, at any depth, that hold addresses or public keys of accounts.
const ADDRESS_FIELDS: [&str; 9] =
    ["account", "recipient", "holder", "waiting", "owner", "administrator", "minter", "controller", "keys"];

/// Print the events of finalized blocks, in order and exactly once.
#[derive(Args, Clone, Debug)]
pub struct EventsCommand {
    /// First event to print, as HEIGHT:INDEX, or HEIGHT for the first event of a block. Use 1 for the start of the
    /// chain. Defaults to the next new event, which requires --follow.
    #[arg(long, value_name = "HEIGHT:INDEX", required_unless_present_any = ["follow", "after"], value_parser = position)]
    pub from: Option<Position>,
    /// Resume after this cursor. Fails if the chain's history has changed since it was printed.
    #[arg(long, value_name = "CURSOR", conflicts_with = "from")]
    pub after: Option<Cursor>,
    /// Print each event's cursor, and a line with only a cursor when it advances without an event.
    #[arg(long)]
    pub cursors: bool,
    /// Keep printing new events until Ctrl-C.
    #[arg(long)]
    pub follow: bool,
    /// Print only events of this type. May be repeated.
    #[arg(long = "type", value_name = "TYPE")]
    pub types: Vec<String>,
    /// Print only events that name this account, in any role. May be repeated.
    #[arg(long = "account", value_name = "ACCOUNT", value_parser = account::address)]
    pub accounts: Vec<Address>,
    /// Print only events of this asset. The coin is 0. May be repeated.
    #[arg(long = "asset", value_name = "NUMBER")]
    pub assets: Vec<u32>,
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
        let options = WatchOptions {
            request,
            after: self.after.as_ref().map(Cursor::to_string),
            accounts: self.accounts,
            assets: self.assets.into_iter().map(AssetId).collect(),
        };
        let mut watcher = self.node.connect().await?.watcher(options).await.map_err(CliError::failed)?;

        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        loop {
            let mut pending = std::pin::pin!(watcher.next_without_retry());
            // Flush the output before waiting for the next event.
            let next = tokio::select! {
                biased;
                next = &mut pending => next,
                () = std::future::ready(()) => {
                    if !is_read(out.flush())? {
                        return Ok(());
                    }
                    pending.await
                }
            };
            let Some(Update { cursor, event, .. }) = next.map_err(CliError::failed)? else { break };
            let line = match (self.output.output, event, self.cursors) {
                (_, None, false) => continue,
                (OutputFormat::Text, None, true) => format!("cursor={cursor}"),
                (OutputFormat::Text, Some(event), false) => line(&event),
                (OutputFormat::Text, Some(event), true) => format!("{} cursor={cursor}", line(&event)),
                (OutputFormat::Json, Some(event), false) => event_json(&event).to_string(),
                (OutputFormat::Json, event, true) => {
                    let mut json = event.as_ref().map_or_default(event_json);
                    json["cursor"] = cursor.into();
                    json.to_string()
                }
            };
            if !is_read(writeln!(out, "{line}"))? {
                return Ok(());
            }
        }

        if is_read(out.flush())? && self.follow {
            return Err(CliError::failed("the node ended the stream; use --after to continue after the last event"));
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
    let mut document = event_json(event);
    convert_addresses("", &mut document);
    if let Value::Object(fields) = document {
        for (name, value) in fields.iter().filter(|(name, _)| !["height", "index", "type"].contains(&name.as_str())) {
            let value = value.as_str().map_or_else(|| value.to_string(), escape);
            // Writing to a string cannot fail.
            let _ = write!(text, " {name}={value}");
            if name == "definition" {
                let _ = write!(text, " issuer={}", terminal::address(&hex::encode(&event.account)));
            }
        }
    }
    if let Some(memo) = bizra_node::util::memo::text(&event.memo) {
        let _ = write!(text, " memoText=\"{}\"", escape(memo).replace('"', "\\\""));
    }
    text
}

fn convert_addresses(name: &str, value: &mut Value) {
    match value {
        Value::String(text) if ADDRESS_FIELDS.contains(&name) => *text = terminal::address(text),
        Value::Array(values) => values.iter_mut().for_each(|value| convert_addresses(name, value)),
        Value::Object(fields) => fields.iter_mut().for_each(|(name, value)| convert_addresses(name, value)),
        _ => {}
    }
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
