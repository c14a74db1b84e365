//! `make check` names what is in the way, with its remedy, and changes nothing. Obstacles are real, in separate namespaces.

use bizra_script_tests::Machine;

/// Runs a check and returns what it said.
fn check(machine: &Machine, script: &str, passes: bool) -> String {
    let done = machine.run(script).unwrap();
    assert_eq!(done.succeeded, passes, "{}", done.said);
    assert_eq!(machine.left_at_home().unwrap(), Vec::<std::path::PathBuf>::new());
    done.said
}

/// Asserts that an obstacle is named and that the line below it has the remedy.
#[track_caller]
fn names(said: &str, obstacle: &str, remedy: &str) {
    let mut lines = said.lines().skip_while(|line| !line.contains(obstacle));
    assert!(lines.next().is_some(), "{obstacle:?} is not named in:\n{said}");
    let told = lines.next().unwrap_or_default();
    assert!(told.contains(remedy), "{remedy:?} is not the remedy in:\n{said}");
}

#[test]
fn a_complete_machine_has_nothing_in_the_way() {
    let said = check(&Machine::complete().unwrap(), "scripts/check.sh", true);
    assert!(said.contains("Nothing is in the way"), "{said}");
}

#[test]
fn a_user_without_root_and_sudo_is_offered_the_devnet() {
    let machine = Machine::complete().unwrap();
    let said = check(&machine, "setpriv --reuid=65534 --regid=65534 --clear-groups bash scripts/check.sh", false);
    names(&said, "you are not root, and there is no sudo", "have sudo installed");
    assert!(said.contains("`make devnet` works here"), "{said}");
}

#[test]
fn missing_programs_are_named_and_installed_where_that_is_possible() {
    let machine = Machine::complete().unwrap();
    machine.remove("clang").unwrap();
    machine.remove("buildah").unwrap();
    let said = check(&machine, "scripts/check.sh", true);
    names(&said, "missing, and installed by the first build: clang", "apt-get install clang");
    names(&said, "missing, and installed by the first build: buildah", "apt-get install buildah");
    machine.remove("apt-get").unwrap();
    let said = check(&machine, "scripts/check.sh", false);
    names(&said, "missing: clang", "install them");
    names(&said, "missing: buildah", "install them");
}

#[test]
fn old_tools_are_named() {
    let machine = Machine::complete().unwrap();
    machine.install("protoc", "echo libprotoc 3.12.4").unwrap();
    machine.install("go", "echo go1.19.8").unwrap();
    machine.remove("rustup").unwrap();
    machine.install("cargo", "echo cargo 1.63.0").unwrap();
    let said = check(&machine, "scripts/check.sh", false);
    names(&said, "protoc 3.12.4 is older than 3.15", "the first build fetches a newer one");
    names(&said, "Go 1.19.8 is older than", "https://go.dev/dl");
    names(&said, "Rust 1.63.0 is older than", "https://rustup.rs");
    machine.remove("cargo").unwrap();
    names(&check(&machine, "scripts/check.sh devnet", false), "no cargo in PATH", "https://rustup.rs");
}

#[test]
fn a_shells_kubeconfig_is_named_and_not_used() {
    let said = check(&Machine::complete().unwrap(), "KUBECONFIG=/home/me/production make check", true);
    names(&said, "KUBECONFIG is set (/home/me/production), and not used", "make demo KUBECONFIG=/home/me/production");
}

#[test]
fn a_path_with_blanks_is_named() {
    let machine = Machine::complete().unwrap();
    let said = check(&machine, "CARGO_TARGET_DIR='/home/me/my projects/target' scripts/check.sh devnet", false);
    names(&said, "a path with blanks: /home/me/my projects/target", "move it");
}

#[test]
fn prerequisites_of_the_tests_stop_only_the_tests() {
    let machine = Machine::complete().unwrap();
    machine.install("java", "echo 'openjdk version \"11.0.2\" 2019-01-15' >&2").unwrap();
    machine.remove("redis-check-rdb").unwrap();
    // The package lists exist, but have no candidate.
    machine.install("apt-cache", "echo ' 500 main amd64 Packages'; echo ' Candidate: (none)'").unwrap();
    let said = check(&machine, "scripts/check.sh test", false);
    names(&said, "Java 11 is older than 17", "first in PATH");
    names(&said, "apt has no package called redis-tools", "apt-get update");
    check(&machine, "scripts/check.sh demo", true);
}

#[test]
fn micromamba_is_optional_except_for_the_complete_suite() {
    let machine = Machine::complete().unwrap();
    names(&check(&machine, "scripts/check.sh demo", true), "Kubernetes is compiled instead", "install micromamba");
    names(&check(&machine, "scripts/check.sh test-all", false), "no micromamba", "install micromamba");
}

/// Obstacles that are planted in namespaces: what is done there, what is named, and its remedy.
const PLANTED: [(&str, &str, &str, &str); 10] = [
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
        "is routed elsewhere, one by tun0",
        "leave the VPN for the time",
    ),
    (
        "a firewall made with iptables",
        "iptables -P INPUT DROP",
        "a firewall drops incoming packets",
        "opens it for its own bridge",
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
        "give this machine",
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
        "this kernel knows no XFS",
        "linux-modules-extra",
    ),
    ("no control groups", "umount --recursive /sys/fs/cgroup", "no control groups are mounted", "--privileged"),
];

#[test]
fn planted_obstacles_are_named() {
    let machine = Machine::complete().unwrap();
    // The module may be there without being loaded.
    machine.remove("modprobe").unwrap();
    for (name, plant, obstacle, remedy) in PLANTED {
        let script =
            format!("/usr/bin/unshare --mount bash -c '{} && $exec_as scripts/check.sh'", plant.replace('\'', "'\\''"));
        let passes = name == "a firewall made with iptables";
        println!("{name}");
        names(&check(&machine, &script, passes), obstacle, remedy);
    }
}
