//! The program's two names, and the first page of the help, which groups the commands by task.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::path::Path;

use clap::Command;

/// The name under which the program lists only the client commands. The other commands still work.
const CLIENT_NAME: &str = "bizra";

const CLIENT_ABOUT: &str = "Make payments, issue assets and query a BIZRA network";

const CLIENT_FOOTER: &str = "\
Examples:
  export BIZRA_NODE=http://127.0.0.1:27101
  bizra keygen --out alice.key
  bizra tx send --key devnet/account.key --to alice.key --amount 250
  bizra account alice.key

To run, check or recover a node, use `bizra-node`.";

/// The commands of one task.
struct Group {
    /// The generator of the reference recognizes a list of commands by the last word of its heading.
    heading: &'static str,
    is_for_clients: bool,
    commands: &'static [&'static str],
}

const GROUPS: [Group; 8] = [
    Group { heading: "Payment commands", is_for_clients: true, commands: &["tx", "payout", "statement", "wallet"] },
    Group { heading: "Account commands", is_for_clients: true, commands: &["keygen", "address", "account", "keys"] },
    Group { heading: "Asset commands", is_for_clients: true, commands: &["asset", "holdings", "holders", "changes"] },
    Group { heading: "Chain commands", is_for_clients: true, commands: &["blocks", "events", "proof", "light"] },
    Group { heading: "Validator commands", is_for_clients: true, commands: &["stake", "validator"] },
    Group {
        heading: "Node commands",
        is_for_clients: false,
        commands: &["run", "devnet", "init-key", "genesis", "load"],
    },
    Group {
        heading: "Recovery commands",
        is_for_clients: false,
        commands: &["verify", "replay", "backup", "reset-database", "recover"],
    },
    Group { heading: "Other commands", is_for_clients: true, commands: &["completions"] },
];

/// Adapts the definition of the command line to the name under which the program was started.
pub(crate) fn for_program(mut definition: Command, program: &OsStr) -> Command {
    if Path::new(program).file_name() == Some(CLIENT_NAME.as_ref()) {
        definition = definition.name(CLIENT_NAME).about(CLIENT_ABOUT).after_help(CLIENT_FOOTER);
        for name in GROUPS.iter().filter(|group| !group.is_for_clients).flat_map(|group| group.commands) {
            definition = definition.mut_subcommand(name, |command| command.hide(true));
        }
    }

    let template = template(&definition);
    definition.help_template(template)
}

/// Clap can print only one list of subcommands, so the groups are part of the template.
fn template(definition: &Command) -> String {
    let header = definition.get_styles().get_header();
    let literal = definition.get_styles().get_literal();
    let is_visible = |command: &&Command| !command.is_hide_set();
    let name_lengths = definition.get_subcommands().filter(is_visible).map(|command| command.get_name().len());
    let width = name_lengths.max().unwrap_or(0);

    let mut lists = String::new();
    for Group { heading, commands, .. } in GROUPS {
        let mut rows = String::new();
        for command in commands.iter().filter_map(|name| definition.find_subcommand(name)).filter(is_visible) {
            let about = command.get_about().map_or_default(ToString::to_string);
            // Writing to a string cannot fail.
            let _ = writeln!(rows, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
        if !rows.is_empty() {
            let _ = writeln!(lists, "{header}{heading}:{header:#}\n{rows}");
        }
    }

    let usage = "{about-with-newline}\n{usage-heading} {usage}";
    format!("{usage}\n\n{lists}{header}Options:{header:#}\n{{options}}{{after-help}}")
}
