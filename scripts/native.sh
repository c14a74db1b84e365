#!/usr/bin/env bash
# native.sh: provides prebuilt native dependencies: RocksDB, which takes longer to compile than everything else
# together, jemalloc, and protoc if the installed one is too old. It prints nothing if all are present.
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
protoc=3.25.8

checksum() {
    case $1 in
        rocksdbjni-11.8.1-linux64.jar) echo 826c39c35f6a59b7ec9833dd0a813188f310506129ef5e19518611ddbc67ad2d ;;
        protoc-3.25.8-linux-x86_64.exe) echo e34121274da8409bc86c093b868e05df198cbe1f5017202a560866390ae3d6ec ;;
        protoc-3.25.8-linux-aarch_64.exe) echo 4e4d9f8a17b2d0f3aa5eb6e668e2a9b36be95e6f6900e73ae9776aa20f958450 ;;
        *) echo "no checksum is pinned for $1" >&2; return 1 ;;
    esac
}

# fetch GROUP NAME VERSION TYPE CLASSIFIER DIRECTORY: downloads one artifact with Maven, which honors the configured
# proxies and mirrors.
fetch() {
    local file=$2-$3-$5.$4 sum
    sum=$(checksum "$file") || return
    (cd "$6" && mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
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
    (cd "$root" && CARGO_TARGET_DIR=$cache/build CARGO_PROFILE_RELEASE_OPT_LEVEL=2 \
        cargo build --release --locked --package librocksdb-sys) || return
    find "$cache/build/release/build" -name librocksdb.a -exec cp {} "$1/" \;
    rm -rf "$cache/build"
    [[ -f $1/librocksdb.a ]]
}

fetch_protoc() {
    "$here/packages.sh" <(printf 'mvn maven\n') || return
    fetch com.google.protobuf protoc "$protoc" exe "linux-${machine/aarch64/aarch_64}" "$1" || return
    mv "$1"/*.exe "$1/protoc"
    chmod 755 "$1/protoc"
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
wanted="[env]
ROCKSDB_LIB_DIR = \"$library\""
installed=$(protoc --version 2>/dev/null | awk '{print $2}')
if [[ $(printf '%s\n3.15\n' "${installed:-0}" | sort --version-sort | head -n 1) != 3.15 ]]; then
    provide "$cache/protoc-$protoc-$machine" fetch_protoc
    wanted+="
PROTOC = \"$cache/protoc-$protoc-$machine/protoc\""
fi
# Use Debian's build of jemalloc. On other systems Cargo compiles it, which takes a minute.
allocator=$(compgen -G '/usr/lib/*/libjemalloc_pic.a' || true)
if [[ -z $allocator ]] && command -v apt-get >/dev/null; then
    "$here/packages.sh" <(echo '/usr/lib/*/libjemalloc_pic.a libjemalloc-dev')
    allocator=$(compgen -G '/usr/lib/*/libjemalloc_pic.a')
fi
[[ -z $allocator ]] || wanted+="
JEMALLOC_OVERRIDE = \"$allocator\""
wanted+='
OPENSSL_NO_VENDOR = "1"
ZSTD_SYS_USE_PKG_CONFIG = "1"
# librdkafka reads only CFLAGS. Other C code reads HOST_CFLAGS after it, and so stays optimized.
CFLAGS = "-O0 -g0"
HOST_CFLAGS = "-O2"'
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
