//! Generates the gRPC types; the file descriptor set serves reflection.

fn main() -> std::io::Result<()> {
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR").map_err(std::io::Error::other)?);
    let files = [
        "accounts",
        "admin",
        "assets",
        "events",
        "history",
        "ledger",
        "peer",
        "peering",
        "relay",
        "submissions",
        "topics",
    ]
    .map(|name| format!("proto/bizra/node/v1/{name}.proto"));
    // Without these lines, Cargo reruns this script whenever any file in the package is modified.
    for file in &files {
        println!("cargo::rerun-if-changed={file}");
    }
    tonic_prost_build::configure()
        .bytes(".bizra.node.v1.Frame")
        .bytes(".bizra.node.v1.SubmitRequest")
        .bytes(".bizra.node.v1.RelayedTransaction.transaction")
        .bytes(".bizra.node.v1.ExchangeRequest")
        .bytes(".bizra.node.v1.ExchangeResponse")
        .btree_map(".bizra.node.v1.PeeringStatus")
        .file_descriptor_set_path(out.join("bizra.bin"))
        .compile_protos(&files, &["proto".to_owned()])
}
