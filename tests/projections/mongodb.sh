#!/usr/bin/env bash
# mongodb.sh: finds MongoDB's server, or has it fetched, and prints the folder of its program.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
installed=$(command -v mongod || true)
[[ -z $installed ]] || { dirname "$installed"; exit 0; }
. "$here/../../scripts/cached.sh"
. "$here/../../scripts/fetched.sh"
fetched mongodb 'mongodb>=8'
