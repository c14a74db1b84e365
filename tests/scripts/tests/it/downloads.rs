//! Published builds are verified, and a source build replaces what cannot be downloaded.

use bizra_script_tests::Machine;

/// Runs the cluster's build script with a micromamba that installs archives with these checksums (`$sum` is the pinned
/// one), and returns its output and whether Kubernetes was compiled.
fn provide_cluster(checksum: Option<&str>) -> (String, bool) {
    let machine = Machine::complete().unwrap();
    machine.install("uname", "echo Linux x86_64").unwrap();
    machine.install("nproc", "echo 2").unwrap();
    let go =
        r#"[[ $1 == build ]] || exit 0; while [[ $1 != -o ]]; do shift; done; [[ $2 != */ ]] || touch "$2/kubeplane""#;
    machine.install("go", &format!("{go}; [[ $* == *cmd/kubeplane* ]] || rm -f \"$2/kubeplane\"")).unwrap();
    if let Some(checksum) = checksum {
        let micromamba = format!(
            r#"while [[ $1 != --prefix ]]; do shift; done
            mkdir -p "$2"/{{bin,conda-meta,lib/cni}}
            touch "$2"/bin/{{kube-{{apiserver,controller-manager,scheduler,proxy}},kubelet,kubectl,helm,etcd,coredns}}
            touch "$2"/lib/cni/{{bridge,loopback,host-local}}
            grep ^kubernetes ../../scripts/conda-packages.txt | while read -r _ name version build sum; do
                echo "  \"sha256\": \"{checksum}\"," >"$2/conda-meta/$name-$version-$build.json"
            done"#
        );
        machine.install("micromamba", &micromamba).unwrap();
    }
    let result = machine
        .run(
            "mkdir -p tools/cluster/{cmd/{kubeplane,coredns,cluster,agent,pause},csi,internal,policy}
        test -f $(tools/cluster/build.sh)/kube-apiserver",
        )
        .unwrap();
    assert!(result.succeeded, "{}", result.output);
    (result.output, machine.calls().iter().any(|call| call.contains("./cmd/kubeplane")))
}

#[test]
fn kubernetes_is_not_compiled_if_the_pinned_packages_can_be_downloaded() {
    let (output, compiled) = provide_cluster(Some("$sum"));
    assert!(!compiled, "{output}");
}

#[test]
fn a_package_with_another_checksum_is_not_used() {
    let (output, compiled) = provide_cluster(Some("0123"));
    assert!(compiled && output.contains("the checksum of kubernetes-server"), "{output}");
}

#[test]
fn kubernetes_is_compiled_without_micromamba() {
    let (output, compiled) = provide_cluster(None);
    assert!(compiled && output.contains("needs micromamba"), "{output}");
}
