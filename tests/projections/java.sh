#!/usr/bin/env bash
# java.sh NAME: fetches a server that runs on Java, as NAME.xml says, and prints the folder of its jars. Nothing is said when it is there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

"$here/../../scripts/packages.sh" "$here/../packages.txt"
. "$here/../../scripts/cached.sh"
name=$1
build() {
    echo "fetching $name" >&2
    mvn --batch-mode --quiet --no-transfer-progress --file "$name.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
        -DincludeScope=runtime -DoutputDirectory="$1" >"$1.log" 2>&1 ||
        { tail -n 20 "$1.log" >&2; echo "java.sh: Maven could not fetch $name; the whole output is in $1.log" >&2; exit 1; }
    rm -f "$1.log"
}
cat java.sh "$name.xml" | cached "$name" build
