#!/usr/bin/env bash
# native.sh: provides prebuilt native dependencies: RocksDB, which takes longer to compile than everything else
# together, and jemalloc. It also selects the shared build directory. It prints nothing if all are present.
#
# The RocksDB project publishes a build for Java that has the exact version in Cargo.lock and exports the whole C API.
# It is cached for all checkouts, and .cargo/native.toml, which .cargo/config.toml includes, points to it. If it cannot
# be downloaded, RocksDB is compiled once for all checkouts. The release image always compiles RocksDB, because
# .dockerignore excludes that file.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}/native
settings=$root/.cargo/native.toml
machine=$(uname -m)
rocksdb=$(sed -nE '/^name = "librocksdb-sys"$/{n;s/^version = ".*\+(.*)"$/\1/p}' "$root/Cargo.lock")

checksum() {
    case $1 in
        rocksdbjni-11.8.1-linux64.jar) echo 826c39c35f6a59b7ec9833dd0a813188f310506129ef5e19518611ddbc67ad2d ;;
        *) echo "no checksum is pinned for $1" >&2; return 1 ;;
    esac
}

# fetch GROUP NAME VERSION TYPE CLASSIFIER DIRECTORY: downloads one artifact with Maven, which honors the configured
# proxies and mirrors.
fetch() {
    local file=$2-$3-$5.$4 sum
    sum=$(checksum "$file") || return
    (cd "$6" && mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
        -Dartifact="$1:$2:$3:$4:$5" -DoutputDirectory="$6") || return
    (cd "$6" && sha256sum --check --quiet <<<"$sum  $file") || return
}

fetch_rocksdb() {
    local library
    case $machine in
        x86_64) library=librocksdbjni-linux64.so ;;
        aarch64) library=librocksdbjni-linux-aarch64.so ;;
        *) echo "RocksDB is not published for $machine"; return 1 ;;
    esac
    "$here/packages.sh" <(printf 'mvn maven\nunzip unzip\n') || return
    fetch org.rocksdb rocksdbjni "$rocksdb" jar linux64 "$1" || return
    unzip -p "$1"/*.jar "$library" >"$1/librocksdb.so" || return
    rm "$1"/*.jar
}

compile_rocksdb() {
    # The settings would make this build look for the library that it is about to produce.
    rm -f "$settings"
    (cd "$root" && CARGO_TARGET_DIR=$cache/build cargo build --release --locked --package librocksdb-sys) || return
    find "$cache/build/release/build" -name librocksdb.a -exec cp {} "$1/" \;
    rm -rf "$cache/build"
    [[ -f $1/librocksdb.a ]]
}

# provide DIRECTORY FUNCTION...: fills a directory, once for all checkouts, with the first function that succeeds.
provide() {
    local folder=$1 log=$cache/log how
    shift
    [[ ! -d $folder ]] || return 0
    mkdir -p "$cache"
    # One process runs at a time; a process that waited reuses the result. The lock is released on any exit.
    exec 9>"$cache/lock"
    flock 9
    [[ ! -d $folder ]] || return 0
    : >"$log"
    for how in "$@"; do
        [[ $how != compile_* ]] || echo "could not download RocksDB (see $log); compiling it once, which takes ten minutes or more" >&2
        rm -rf "$folder.new"
        mkdir "$folder.new"
        if "$how" "$folder.new" >>"$log" 2>&1; then
            mv "$folder.new" "$folder"
            return 0
        fi
    done
    tail -n 20 "$log" >&2
    echo "native.sh: could not download or build ${folder##*/}; the full output is in $log" >&2
    return 1
}

library=$cache/rocksdb-$rocksdb-$machine
provide "$library" fetch_rocksdb compile_rocksdb
wanted="[build]
build-dir = \"${cache%/*}/build\"
rustc-workspace-wrapper = \"scripts/rustc.sh\"

[env]
# Clippy replaces the wrapper, but checks the workspace again when this path changes.
CLIPPY_CONF_DIR = { value = \".\", relative = true }
ROCKSDB_LIB_DIR = \"$library\""
# Use Debian's build of jemalloc. If it cannot be installed, Cargo compiles it, which takes a minute.
allocator=$(compgen -G '/usr/lib/*/libjemalloc_pic.a' || true)
if [[ -z $allocator ]] && "$here/packages.sh" <(echo '/usr/lib/*/libjemalloc_pic.a libjemalloc-dev') 2>/dev/null; then
    allocator=$(compgen -G '/usr/lib/*/libjemalloc_pic.a')
fi
[[ -z $allocator ]] || wanted+="
JEMALLOC_OVERRIDE = \"$allocator\""
wanted+='
OPENSSL_NO_VENDOR = "1"
ZSTD_SYS_USE_PKG_CONFIG = "1"
# librdkafka ignores the profile, and would have debug information.
CFLAGS = "-g0"'
if [[ -f $library/librocksdb.a ]]; then
    wanted+='
ROCKSDB_STATIC = "1"'
else
    # The rpath lets binaries find the library from any working directory.
    wanted+="

[target.$machine-unknown-linux-gnu]
rustflags = [\"-Clink-arg=-Wl,-rpath,$library\"]
# The library contains LZ4; this entry replaces the build script that would compile it.
[target.$machine-unknown-linux-gnu.lz4]"
fi
# Write the file only if it changed, because Cargo checks its modification time.
[[ -f $settings && $(<"$settings") == "$wanted" ]] || echo "$wanted" >"$settings"
