#!/usr/bin/env bash
# check.sh [devnet|demo|test|test-system|test-all]: reports every missing prerequisite and how to fix it. It takes a
# second and changes nothing. Without an argument, it checks for the first four targets. With an argument, it prints
# nothing unless there is a problem.
#
# This script must run on minimal systems, and with bash 3.2 on macOS.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
goal=${1:-all}
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}
target=${CARGO_TARGET_DIR:-$root/target}
cluster=${CLUSTER:-embedded}
state=${BIZRA_CLUSTER_DIR:-$cache/cluster/run}
kernel=$(uname -s)
builds_blocked=0
tests_blocked=0
cluster_blocked=0
said=0
. "$root/scripts/download.sh"

needs_cluster() { [[ $goal != devnet && $goal != test ]]; }
has() { command -v "$1" >/dev/null 2>&1; }
print_problem() { # print_problem MARK PROBLEM REMEDY
    printf '%s %s\n    %s\n' "$1" "$2" "$3" >&2
    said=1
}
# A build problem blocks every target. A cluster problem blocks neither the devnet nor `make test`.
stops_builds() { print_problem "✗" "$1" "$2"; builds_blocked=1; }
stops_cluster() { ! needs_cluster || { print_problem "✗" "$1" "$2"; cluster_blocked=1; }; }
stops_tests() { print_problem "✗" "$1" "$2"; tests_blocked=1; }
note() { print_problem "•" "$1" "$2"; }
cluster_note() { ! needs_cluster || note "$1" "$2"; }

# older VERSION THAN: succeeds if the first dotted version number is lower than the second.
older() { [[ $1 != "$2" && $(printf '%s\n%s\n' "$1" "$2" | sort -t . -k 1,1n -k 2,2n -k 3,3n | head -n 1) == "$1" ]]; }
# existing PATH: prints the path, or its nearest ancestor that exists.
existing() {
    local path=$1
    while [[ -n $path && ! -e $path ]]; do path=${path%/*}; done
    echo "${path:-/}"
}

privileges() {
    may_install=no
    if [[ $(id -u) -eq 0 ]]; then
        privileged="" may_install=yes
    elif has sudo; then
        privileged="sudo -n" may_install=yes
        cluster_note "you are not root: sudo asks for your password once, for the steps that need root" "no action needed; builds run as your user, and you own their files"
    else
        privileged=false
        stops_cluster "you are not root, and sudo is not installed: the embedded Kubernetes creates namespaces, links and mounts" \
            "run as root, or install sudo"
    fi
    has apt-get || may_install=no
}

# programs stops_builds|stops_cluster LIST...
programs() {
    local stops=$1 missing="" packages="" unknown="" program package
    shift
    while read -r program package; do
        case $program in "" | \#*) continue ;; esac
        # Some programs are only in root's PATH. An absolute path names a file and may be a pattern.
        PATH=$PATH:/usr/sbin:/sbin has "$program" || { [[ $program == /* ]] && compgen -G "$program" >/dev/null; } ||
            { missing="$missing $program"; packages="$packages $package"; }
    done < <(cat "$@")
    [[ -n $missing ]] || return 0
    if [[ $may_install != yes ]]; then
        "$stops" "missing:$missing" "install them (Debian packages:$packages)"
        return
    fi
    [[ $goal != all ]] || note "the first build will install:$missing" "no action needed, or run: apt-get install$packages"
    # Without package lists, apt cannot tell whether a package exists. The installation downloads the lists.
    [[ $(LC_ALL=C apt-cache policy bash 2>/dev/null) == *" Packages"* ]] || return 0
    for package in $packages; do
        [[ -n $(debian_version "$package") ]] || unknown="$unknown $package"
    done
    [[ -z $unknown ]] || "$stops" "apt has no package called$unknown" "run apt-get update; on Ubuntu, enable universe; or install the equivalent"
}

# Checks the prerequisites that only the tests have.
test_prerequisites() {
    local version
    programs stops_tests "$root/tests/packages.txt"
    version=$(python3 --version 2>/dev/null | awk '{print $2}')
    ! older "${version:-0}" 3.14 || stops_tests "no Python 3.14 or later, which the Python SDK and the tools need" \
        "install it (https://www.python.org/downloads), and put its python3 first in PATH"
    has_nodejs || can_download_conda || stops_tests "no Node.js 26 or later with npm, which the TypeScript SDK needs" \
        "install it, or install micromamba: https://mamba.readthedocs.io"
    can_download_conda || has go || [[ -n ${BIZRA_CLUSTER_BIN:-} ]] ||
        stops_tests "no micromamba on x86-64 to download the Kubernetes API server, and no Go to compile it" \
            "install micromamba (https://mamba.readthedocs.io) or Go (https://go.dev/dl)"
    check_space "$cache" 8 stops_tests "the test cache" BIZRA_CACHE
    [[ $goal != test ]] || return 0
    programs stops_tests "$root/tests/packages-system.txt"
    [[ -e /dev/fuse ]] || stops_tests "no /dev/fuse: the power-loss tests record disk writes through FUSE" \
        "modprobe fuse; in a container: start it with --privileged -v /dev:/dev"
    version=$(java -version 2>&1 | sed -nE 's/.* version "([0-9]+).*/\1/p')
    [[ ${version:-0} -ge 25 ]] || stops_tests "no Java 25 or later, which runs Kafka and the Java example" \
        "install a JDK (https://adoptium.net), and put it first in PATH"
    if ! has apt-get; then
        compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || [[ -n ${BIZRA_POSTGRES:-} ]] ||
            stops_tests "no PostgreSQL, and no apt to download it" "install it, then: export BIZRA_POSTGRES=/directory/of/initdb"
        has promtool && has prometheus || stops_tests "no Prometheus, and no apt to download it" "put prometheus and promtool in PATH"
    fi
    [[ $goal == test-all ]] || return 0
    programs stops_tests "$root/tests/packages-all.txt"
    can_download_conda || stops_tests "no micromamba on x86-64: it downloads MongoDB, Cassandra's Java and the oldest supported Kubernetes" \
        "install micromamba: https://mamba.readthedocs.io"
    git -C "$root" cat-file -e 'ea1cc75^{commit}' 2>/dev/null ||
        stops_tests "this clone lacks the released commits, which the upgrade tests build" "git fetch --unshallow"
    check_space "$cache" 20 stops_tests "make test-all" BIZRA_CACHE
}

tools() {
    local version wanted
    wanted=$(sed -nE 's/^channel = "(.*)"/\1/p' "$root/rust-toolchain.toml")
    if ! has cargo; then
        stops_builds "no cargo in PATH" "install Rust with https://rustup.rs, then open a new shell"
    elif ! has rustup; then
        version=$(cd / && cargo --version 2>/dev/null | awk '{print $2}')
        if older "${version:-0}" "$wanted"; then
            stops_builds "Rust ${version:-of an unknown version} is older than $wanted" \
                "install Rust with https://rustup.rs, which selects the required version automatically"
        fi
    elif [[ ${RUSTUP_AUTO_INSTALL:-} == 0 ]] || grep -qs '^auto_install = "disable"' "${RUSTUP_HOME:-$HOME/.rustup}/settings.toml"; then
        (cd "$root" && RUSTUP_AUTO_INSTALL=0 cargo --version) >/dev/null 2>&1 ||
            stops_builds "Rust $wanted is not installed, and rustup's automatic installation is disabled" "in $root, run: rustup toolchain install"
    fi
    needs_cluster && [[ $cluster == embedded ]] || return 0
    wanted=$(awk '$1 == "go" {print $2; exit}' "$root/tools/cluster/go.mod")
    if ! has go; then
        stops_cluster "no go in PATH: parts of the embedded Kubernetes are written in Go" "install Go $wanted or later from https://go.dev/dl"
    else
        version=$(cd / && go env GOVERSION 2>/dev/null | sed -E 's/^go([0-9.]+).*/\1/')
        # Go 1.21 and later download the toolchain version that a module requires.
        if older "${version:-0}" 1.21 || { older "$version" "$wanted" && [[ $(cd / && go env GOTOOLCHAIN) == local ]]; }; then
            stops_cluster "Go ${version:-of an unknown version} is older than $wanted" "install Go $wanted or later from https://go.dev/dl"
        fi
    fi
}

check_space() { # check_space DIRECTORY GIBIBYTES stops_builds|stops_cluster PURPOSE VARIABLE: checks free disk space
    local place free
    place=$(existing "$1")
    free=$(df -Pk "$place" | awk 'NR == 2 {print int($4 / 1048576)}')
    [[ $free -ge $2 ]] || "$3" "$free GiB are free in $place, and $4 needs $2" "free up disk space, or use another disk: export $5=/a/larger/disk"
}

memory() {
    local limit total
    total=$(awk '/^MemTotal/ {print int($2 / 1024)}' /proc/meminfo 2>/dev/null)
    for limit in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
        limit=$(cat "$limit" 2>/dev/null)
        case $limit in "" | max | ???????????????*) ;; *) [[ $((limit >> 20)) -ge ${total:-0} ]] || total=$((limit >> 20)) ;; esac
    done
    [[ -n $total ]] || return 0
    if [[ $total -lt 1800 ]]; then
        stops_builds "$total MiB of memory, and a build needs 2 GiB" "add memory or swap"
    elif [[ $total -lt 6000 ]]; then
        stops_cluster "$total MiB of memory, and five Kubernetes nodes with a network need 6 GiB" "add memory (on WSL, raise the limit in .wslconfig)"
    fi
}

# Checks the features that the kernel, and any container or virtual machine, must provide.
kernel_features() {
    local capabilities
    capabilities=$(sed -nE 's/^CapEff:\t*//p' /proc/self/status)
    # Bit 21 is CAP_SYS_ADMIN.
    if [[ -z $privileged && $((0x$capabilities >> 21 & 1)) -eq 0 ]]; then
        stops_cluster "root cannot create namespaces or mounts: this is an unprivileged container" "start the container with --privileged"
        return
    fi
    if [[ ! -e /dev/loop-control ]]; then
        stops_cluster "no loop devices (/dev/loop-control): the embedded Kubernetes needs them for volumes" \
            "modprobe loop; in a container: start it with --privileged -v /dev:/dev"
    fi
    if ! grep -qw xfs /proc/filesystems && ! PATH=$PATH:/usr/sbin:/sbin modprobe --dry-run xfs >/dev/null 2>&1; then
        stops_cluster "this kernel does not support XFS, which the embedded Kubernetes needs for volumes" "install the kernel's extra modules (linux-modules-extra-$(uname -r))"
    fi
    if ! grep -qw overlay /proc/filesystems && ! PATH=$PATH:/usr/sbin:/sbin modprobe --dry-run overlay >/dev/null 2>&1; then
        stops_cluster "this kernel does not support overlayfs, which containers need" "use a kernel with overlayfs"
    fi
    if [[ -f /sys/fs/cgroup/cgroup.controllers ]]; then
        local lacking="" controller
        for controller in cpu memory pids; do
            grep -qw "$controller" /sys/fs/cgroup/cgroup.controllers || lacking="$lacking $controller"
        done
        [[ -z $lacking ]] || stops_cluster "missing cgroup controllers:$lacking" "start the container with --privileged --cgroupns=host"
    elif ! grep -q ' - cgroup ' /proc/self/mountinfo; then
        stops_cluster "no control groups are mounted" "start the container with --privileged"
    fi
}

# number ADDRESS: prints an IPv4 address as an integer.
number() {
    local IFS=.
    # shellcheck disable=SC2086 # four parts
    set -- $1
    echo $((($1 << 24) + ($2 << 16) + ($3 << 8) + $4))
}

# Checks that an address range is free. The candidates must match tools/cluster/internal/layout.
addresses() {
    local interface destination mask shift prefix address bits network netmask free routes=() taken=()
    while read -r interface destination _ _ _ _ _ mask _; do
        case $interface in Iface | bizra-*) continue ;; esac
        # The values are little-endian. A default route does not occupy a range.
        [[ $mask != 00000000 ]] || continue
        routes+=("$((16#${destination:6:2}${destination:4:2}${destination:2:2}${destination:0:2})) $((16#${mask:6:2}${mask:4:2}${mask:2:2}${mask:0:2})) $interface")
    done </proc/net/route
    for shift in 0 1 2 3 4 5; do
        free=yes
        for prefix in "10.$((89 - shift)).0.0/24" "10.$((97 + shift)).0.0/16" "10.$((245 - shift)).0.0/16"; do
            address=$(number "${prefix%/*}") bits=${prefix#*/}
            for route in ${routes[@]+"${routes[@]}"}; do
                read -r network netmask interface <<<"$route"
                netmask=$((netmask & (0xffffffff << (32 - bits) & 0xffffffff)))
                [[ $((address & netmask)) -ne $((network & netmask)) ]] || { free=no; taken=("$interface"); }
            done
        done
        [[ $free == no ]] || return 0
    done
    stops_cluster "every address range that the embedded Kubernetes can use (10.84-89, 10.97-102, 10.240-245) is already routed, for example through ${taken[0]}" \
        "disconnect from the VPN, or remove the route; to list it: ip route show dev ${taken[0]}"
}

firewall() {
    local family table chain line
    has firewall-cmd && $privileged firewall-cmd --state >/dev/null 2>&1 &&
        [[ $($privileged firewall-cmd --get-zone-of-interface=bizra-br0 2>/dev/null) != trusted ]] &&
        stops_cluster "firewalld would drop traffic from the embedded Kubernetes nodes to this machine" \
            "firewall-cmd --permanent --zone=trusted --add-interface=bizra-br0 && firewall-cmd --reload"
    if PATH=$PATH:/usr/sbin:/sbin has iptables && $privileged iptables -S INPUT 2>/dev/null | grep -qE '^-P INPUT DROP|-j (DROP|REJECT)'; then
        cluster_note "a firewall drops incoming packets (iptables -S INPUT)" \
            "no action needed: the embedded Kubernetes adds a rule for its bridge, bizra-br0, and removes it on shutdown"
    fi
    PATH=$PATH:/usr/sbin:/sbin has nft || return 0
    while read -r line; do
        # shellcheck disable=SC2086 # words of a line
        set -- $line
        case $1 in
            table) family=$2 table=$3 ;;
            chain) chain=$2 ;;
            type)
                # Skip the table that iptables manages: the cluster adds its own rule there.
                [[ $line == *"hook input"*"policy drop"* && $family\ $table != "ip filter" && $family != ip6 && $table != firewalld ]] || continue
                stops_cluster "a firewall (nftables, table $family $table) would drop traffic from the embedded Kubernetes nodes to this machine" \
                    "nft insert rule $family $table $chain iifname bizra-br0 accept"
                ;;
        esac
    done < <($privileged nft list chains 2>/dev/null)
}

embedded() {
    if [[ $kernel != Linux ]]; then
        stops_cluster "the embedded Kubernetes needs Linux, and this is $kernel" "use a cluster in Docker: make demo CLUSTER=kind"
        return
    fi
    kernel_features
    addresses
    firewall
    local owner=
    # Unlike /sys, /proc/net/dev shows only the current network namespace.
    ! grep -qs '^ *bizra-br0:' /proc/net/dev || owner=$(cat /sys/class/net/bizra-br0/ifalias 2>/dev/null)
    if [[ -n $owner && $owner != "$state" && -e $owner/state.json ]]; then
        stops_cluster "another embedded Kubernetes is running on this machine, with its state in $owner" "make demo-down BIZRA_CLUSTER_DIR=$owner"
    fi
    check_space "$state" 6 stops_cluster "the embedded Kubernetes" BIZRA_CLUSTER_DIR
}

case "$root$target$cache" in
    *[[:space:]]*)
        stops_builds "a path contains spaces: $(for path in "$root" "$target" "$cache"; do case $path in *[[:space:]]*) echo "$path"; break ;; esac; done)" \
            "move it; some libraries cannot be built in such a path"
        ;;
esac
privileges
tools
programs stops_builds "$root/scripts/packages.txt"
[[ $kernel != Linux ]] || memory
check_space "$target" 1 stops_builds "a build" CARGO_TARGET_DIR
check_space "$cache" 3 stops_builds "the build cache" BIZRA_CACHE
if needs_cluster; then
    if [[ -n ${SHELL_KUBECONFIG:-} ]]; then
        note "KUBECONFIG is set ($SHELL_KUBECONFIG) but ignored: the demo and the tests create their own cluster" \
            "no action needed; to use that cluster instead: make demo KUBECONFIG=$SHELL_KUBECONFIG BIZRA_IMAGE=<pushed image>"
    fi
    case $cluster in
        embedded)
            programs stops_cluster "$root/tools/cluster/packages.txt"
            can_download_conda || [[ $goal == test-all ]] || note "no micromamba on x86-64: Kubernetes is compiled instead of downloaded" \
                "no action needed; to save more than ten minutes on the first run, install micromamba: https://mamba.readthedocs.io"
            embedded
            ;;
        existing) has helm && has kubectl || stops_cluster "helm and kubectl are required to use an existing cluster" "install them" ;;
        *)
            for program in "$cluster" docker helm kubectl; do
                has "$program" || stops_cluster "CLUSTER=$cluster needs $program" "install it, or unset CLUSTER"
            done
            ;;
    esac
fi
[[ $goal == devnet || $goal == demo ]] || test_prerequisites

if [[ $builds_blocked -eq 1 ]]; then
    echo "Nothing was changed. Fix the problems marked ✗ first." >&2
    exit 1
elif [[ $cluster_blocked -eq 1 ]]; then
    echo "Nothing was changed. \`make devnet\` works here anyway: it runs four validators without Kubernetes." >&2
    echo "\`make test\` needs neither root nor a cluster." >&2
    exit 1
elif [[ $tests_blocked -eq 1 ]]; then
    echo "Nothing was changed. These problems affect only the tests, not \`make devnet\` or \`make demo\`." >&2
    exit 1
elif [[ $goal == all ]]; then
    [[ $said -eq 0 ]] || echo
    echo "This machine is ready for \`make devnet\`, \`make demo\`, \`make test\` and \`make test-system\`."
fi
