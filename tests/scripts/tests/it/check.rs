//! `make check` reports each unmet prerequisite with its remedy, and changes nothing. The problems are real, and are
//! created in separate namespaces.

use bizra_script_tests::Machine;

/// Runs a check and returns its output.
fn check(machine: &Machine, script: &str, passes: bool) -> String {
    let result = machine.run(script).unwrap();
    assert_eq!(result.succeeded, passes, "{}", result.output);
    assert_eq!(machine.home_entries().unwrap(), Vec::<std::path::PathBuf>::new());
    result.output
}

/// Asserts that the output reports a problem, with the remedy on the next line.
#[track_caller]
fn assert_reports(output: &str, problem: &str, remedy: &str) {
    let mut lines = output.lines().skip_while(|line| !line.contains(problem));
    assert!(lines.next().is_some(), "{problem:?} is not reported in:\n{output}");
    let line = lines.next().unwrap_or_default();
    assert!(line.contains(remedy), "{remedy:?} is not the remedy in:\n{output}");
}

#[test]
fn a_complete_machine_passes_the_check() {
    let output = check(&Machine::complete().unwrap(), "scripts/check.sh", true);
    assert!(output.contains("This machine is ready"), "{output}");
}

#[test]
fn a_user_without_root_and_sudo_is_offered_the_devnet() {
    let machine = Machine::complete().unwrap();
    let output = check(&machine, "setpriv --reuid=65534 --regid=65534 --clear-groups bash scripts/check.sh", false);
    assert_reports(&output, "you are not root, and sudo is not installed", "or install sudo");
    assert!(output.contains("`make devnet` works here"), "{output}");
}

#[test]
fn missing_programs_are_reported_and_installed_if_possible() {
    let machine = Machine::complete().unwrap();
    machine.remove("clang").unwrap();
    machine.remove("buildah").unwrap();
    let output = check(&machine, "scripts/check.sh", true);
    assert_reports(&output, "the first build will install: clang", "apt-get install clang");
    assert_reports(&output, "the first build will install: buildah", "apt-get install buildah");
    machine.remove("apt-get").unwrap();
    let output = check(&machine, "scripts/check.sh", false);
    assert_reports(&output, "missing: clang", "install them");
    assert_reports(&output, "missing: buildah", "install them");
}

#[test]
fn outdated_tools_are_reported() {
    let machine = Machine::complete().unwrap();
    machine.install("go", "echo go1.19.8").unwrap();
    machine.remove("rustup").unwrap();
    machine.install("cargo", "echo cargo 1.63.0").unwrap();
    let output = check(&machine, "scripts/check.sh", false);
    assert_reports(&output, "Go 1.19.8 is older than", "https://go.dev/dl");
    assert_reports(&output, "Rust 1.63.0 is older than", "https://rustup.rs");
    machine.remove("cargo").unwrap();
    assert_reports(&check(&machine, "scripts/check.sh devnet", false), "no cargo in PATH", "https://rustup.rs");
}

#[test]
fn a_toolchain_that_rustup_may_not_install_is_reported() {
    let machine = Machine::complete().unwrap();
    check(&machine, "RUSTUP_AUTO_INSTALL=0 scripts/check.sh devnet", true);
    machine.install("cargo", "exit 1").unwrap();
    check(&machine, "scripts/check.sh devnet", true);
    std::fs::write(machine.checkout().join("settings.toml"), "auto_install = \"disable\"\n").unwrap();
    for setting in ["RUSTUP_AUTO_INSTALL=0", "RUSTUP_HOME=."] {
        let output = check(&machine, &format!("{setting} scripts/check.sh devnet"), false);
        assert_reports(&output, "automatic installation is disabled", "rustup toolchain install");
    }
}

#[test]
fn the_shells_kubeconfig_is_reported_and_not_used() {
    let output = check(&Machine::complete().unwrap(), "KUBECONFIG=/home/me/production make check", true);
    assert_reports(
        &output,
        "KUBECONFIG is set (/home/me/production) but ignored",
        "make demo KUBECONFIG=/home/me/production",
    );
}

#[test]
fn a_path_with_spaces_is_reported() {
    let machine = Machine::complete().unwrap();
    let output = check(&machine, "CARGO_TARGET_DIR='/home/me/my projects/target' scripts/check.sh devnet", false);
    assert_reports(&output, "a path contains spaces: /home/me/my projects/target", "move it");
}

#[test]
fn prerequisites_of_the_tests_stop_only_the_tests() {
    let machine = Machine::complete().unwrap();
    machine.install("java", "echo 'openjdk version \"21.0.1\" 2023-10-17' >&2").unwrap();
    machine.install("python3", "echo Python 3.11.2").unwrap();
    machine.remove("redis-check-rdb").unwrap();
    // The package lists exist, but have no candidate.
    machine.install("apt-cache", "echo ' 500 main amd64 Packages'; echo ' Candidate: (none)'").unwrap();
    let output = check(&machine, "scripts/check.sh test-system", false);
    assert_reports(&output, "no Java 25 or later", "first in PATH");
    assert_reports(&output, "no Python 3.14 or later", "first in PATH");
    assert_reports(&output, "apt has no package called redis-tools", "apt-get update");
    check(&machine, "scripts/check.sh demo", true);
}

#[test]
fn make_test_needs_no_root_and_none_of_the_programs_of_the_system_tests() {
    let machine = Machine::complete().unwrap();
    for program in ["buildah", "java", "redis-check-rdb", "runc"] {
        machine.remove(program).unwrap();
    }
    let as_nobody = "setpriv --reuid=65534 --regid=65534 --clear-groups bash scripts/check.sh";
    check(&machine, &format!("{as_nobody} test"), true);
    check(&machine, &format!("{as_nobody} test-system"), false);
}

#[test]
fn micromamba_is_optional_except_for_the_complete_suite() {
    let machine = Machine::complete().unwrap();
    assert_reports(
        &check(&machine, "scripts/check.sh demo", true),
        "Kubernetes is compiled instead",
        "install micromamba",
    );
    assert_reports(&check(&machine, "scripts/check.sh test-all", false), "no micromamba", "install micromamba");
}

/// Problems that are injected in namespaces: a name, the setup command, the expected report and the expected remedy.
const INJECTED: [(&str, &str, &str, &str); 10] = [
    ("no FUSE", "mount -t tmpfs none /dev && touch /dev/null", "no /dev/fuse", "modprobe fuse"),
    (
        "no loop devices",
        "mount -t tmpfs none /dev && touch /dev/null",
        "no loop devices",
        "start it with --privileged -v /dev:/dev",
    ),
    (
        "a full disk",
        "mount -t tmpfs -o size=1m none /mnt && export CARGO_TARGET_DIR=/mnt/target",
        "0 GiB are free in /mnt",
        "export CARGO_TARGET_DIR=",
    ),
    (
        "a VPN that routes 10/8",
        "ip link add tun0 type veth peer name far && ip link set far up && ip link set tun0 up && ip route add 10.0.0.0/8 dev tun0",
        "is already routed, for example through tun0",
        "disconnect from the VPN",
    ),
    (
        "a firewall made with iptables",
        "iptables -P INPUT DROP",
        "a firewall drops incoming packets",
        "adds a rule for its bridge",
    ),
    (
        "a firewall made with nftables",
        "nft add table inet filter && nft 'add chain inet filter input { type filter hook input priority 0; policy drop; }'",
        "nftables, table inet filter",
        "nft insert rule inet filter input iifname bizra-br0 accept",
    ),
    (
        "little memory",
        "mount -t tmpfs none /mnt && echo MemTotal: 3900000 kB >/mnt/info && mount --bind /mnt/info /proc/meminfo",
        "3808 MiB of memory",
        "add memory",
    ),
    (
        "an unprivileged container",
        "exec_as='setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin'",
        "this is an unprivileged container",
        "start the container with --privileged",
    ),
    (
        "a kernel without XFS",
        "mount -t tmpfs none /mnt && grep -v xfs /proc/filesystems >/mnt/known && mount --bind /mnt/known /proc/filesystems",
        "this kernel does not support XFS",
        "linux-modules-extra",
    ),
    ("no control groups", "umount --recursive /sys/fs/cgroup", "no control groups are mounted", "--privileged"),
];

#[test]
fn injected_problems_are_reported() {
    let machine = Machine::complete().unwrap();
    // The kernel module may be available without being loaded.
    machine.remove("modprobe").unwrap();
    for (name, setup, problem, remedy) in INJECTED {
        let script =
            format!("/usr/bin/unshare --mount bash -c '{} && $exec_as scripts/check.sh'", setup.replace('\'', "'\\''"));
        let passes = name == "a firewall made with iptables";
        println!("{name}");
        assert_reports(&check(&machine, &script, passes), problem, remedy);
    }
}
