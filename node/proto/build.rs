//! Generates the gRPC types; the file descriptor set serves reflection.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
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
    let mut compiler = protox::Compiler::new(["proto"])?;
    compiler.include_imports(true).include_source_info(true).open_files(files)?;
    std::fs::write(out.join("bizra.bin"), compiler.encode_file_descriptor_set())?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::LimitedCodec")
        .bytes(".bizra.node.v1.Frame")
        .bytes(".bizra.node.v1.SubmitRequest")
        .bytes(".bizra.node.v1.RelayedTransaction.transaction")
        .bytes(".bizra.node.v1.ExchangeRequest")
        .bytes(".bizra.node.v1.ExchangeResponse")
        .btree_map(".bizra.node.v1.PeeringStatus")
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}
