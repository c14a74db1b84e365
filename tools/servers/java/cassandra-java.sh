#!/usr/bin/env bash
# cassandra-java.sh: downloads Java 17, and prints the path of its `java`. Cassandra 5 installs a security manager, so it
# does not start on Java 24 or later.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
. scripts/cached.sh
. scripts/download.sh
download() { download_conda cassandra "$1"; }
directory=$(conda_pins cassandra | cached cassandra-java download)
echo "$directory/lib/jvm/bin/java"
