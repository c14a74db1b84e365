//! Runs a [`HostileMember`] as a process, so that a scenario can start it on the host of an embedded cluster.

use std::{error::Error, net::SocketAddr, path::PathBuf};

use bizra_hostile::member::HostileMember;
use bizra_node::{configuration::LoadedGenesis, identity::ConsensusKey, peering::record::AddressRecord};
use clap::Parser;

/// Replace a test validator with a node that lies to its peers. Prints the kind of each lie.
#[derive(Parser)]
struct Arguments {
    /// Directory with the validator's genesis.json, consensus.key and address-book.
    directory: PathBuf,
    /// The address to listen on and to advertise.
    address: SocketAddr,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { directory, address } = Arguments::parse();
    let chain = LoadedGenesis::load(&directory.join("genesis.json"))?.hash;
    let key = ConsensusKey::load(&directory.join("consensus.key"))?;
    let book = std::fs::read_to_string(directory.join("address-book"))?;
    let book = book.lines().filter_map(|line| AddressRecord::decode(&hex::decode(line).ok()?)).collect();
    let member = HostileMember::new(key, chain, address, book).ok_or("the address book has no other node")?;
    member.run(|kind| println!("{kind}")).await
}
