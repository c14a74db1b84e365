#!/usr/bin/env bash
# build.sh NAME: downloads the Java server that NAME.xml describes, and prints the directory of its JAR files. It prints
# nothing else once they are cached.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

"$here/../../../scripts/packages.sh" "$here/../../../scripts/packages.txt"
. "$here/../../../scripts/cached.sh"
name=$1
build() {
    echo "downloading $name" >&2
    mvn --batch-mode --quiet --no-transfer-progress --file "$name.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
        -DincludeScope=runtime -DoutputDirectory="$1" >"$1.log" 2>&1 ||
        { tail -n 20 "$1.log" >&2; echo "build.sh: Maven could not download $name; the full output is in $1.log" >&2; exit 1; }
    rm -f "$1.log"
}
cat build.sh "$name.xml" | cached "$name" build
