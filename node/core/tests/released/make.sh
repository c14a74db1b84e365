#!/usr/bin/env bash
# make.sh NODE NAME [PROJECTION [CHECKOUT]]: records a small chain with a released `bizra-node`, for the tests that open
# it with the current version.
#
#   NAME.tar.gz   the data directory of one validator; the keys inside are test data
#   NAME.json     the responses of that version to queries about the chain
#   NAME.sql.gz   a dump of the PostgreSQL read model, if PROJECTION names the `bizra-projection` of the same version
#
# From b9989e2c on, pass CHECKOUT: a clone of that version, in which `cargo build --release -p bizra-node` has built
# NODE. The archive then also has the files that features.sh lists, and from d0957b77 on, those that stores.sh lists.
# These steps need jq, npm and sqlite3. From 8b004527 on, the chain has an early cut-off.
#
# BIZRA_POSTGRES is the directory of PostgreSQL's binaries.
set -euo pipefail
node=$(realpath "$1")
projection=${3:+$(realpath "$3")}
checkout=${4:+$(realpath "$4")}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
database=$(mktemp -d)
devnet=
projecting=
paying=
nodes=
stop() {
    local process
    for process in $projecting $paying $nodes $devnet; do
        { kill "$process"; wait "$process"; } || true
    done
    devnet='' projecting='' paying='' nodes=''
}
# PostgreSQL refuses to run as root.
postgres() {
    local as=()
    [[ $(id -u) -ne 0 ]] || as=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    (cd / && "${as[@]}" "$BIZRA_POSTGRES/$1" --pgdata "$database/data" "${@:2}" >/dev/null)
}
trap 'stop; [[ ! -f $database/data/postmaster.pid ]] || postgres pg_ctl stop; rm -r "$work" "$database"' EXIT
cd "$work"
export BIZRA_NODE=http://127.0.0.1:27901
postgres_url=postgres://bizra@127.0.0.1:27910/postgres

start() {
    # The loop below must not find the line of the previous start.
    : >devnet.log
    "$node" devnet --validators 1 --dir . --base-port 27900 >devnet.log 2>&1 &
    devnet=$!
    until grep -q 'are ready' devnet.log; do
        kill -0 "$devnet" || { cat devnet.log >&2; exit 1; }
        sleep 0.1
    done
}
# load COUNT RATE
load() { "$node" load --target "$BIZRA_NODE" --sponsor-key owner.key --accounts 5 --count "$1" --rate "$2" --require-all; }
# Sends a transaction, which may fail, and records its ID.
submit() { { "$node" "$@" --wait --output json || true; } | sed -n 's/^ *"id": "\(.*\)",$/\1/p' >>ids; }
# Prints the node's response as a member of a JSON object.
answer() {
    printf '%s\n"%s": ' "$comma" "$1"
    curl --silent --show-error --fail "http://127.0.0.1:27902$1"
    comma=,
}
# latest_set FIELD: prints a number of the latest validator set.
latest_set() { curl --silent --show-error --fail http://127.0.0.1:27902/v1/validator-sets/latest | sed "s/.*\"$1\":\([0-9]*\).*/\1/"; }
# Raises the validator's power until that ends an epoch early.
record_early_cutoff() {
    until (($(latest_set cutoff) % era_blocks != 0)); do
        submit stake reserve 1000
        load 10 60
    done
    early_epoch=$(latest_set epoch)
}
start_postgres() {
    [[ $(id -u) -ne 0 ]] || chown 65534 "$database"
    postgres initdb --username bizra --auth trust --encoding UTF8 --locale C
    postgres pg_ctl start --options "-p 27910 -c listen_addresses=127.0.0.1 -c unix_socket_directories=$database"
}
# dump_read_model HEIGHT: projects the chain up to at least this height and prints the database.
dump_read_model() {
    "$projection" postgres --node "$BIZRA_NODE" --genesis genesis.json --database "$postgres_url" --monitoring 127.0.0.1:27911 2>projection.log &
    projecting=$!
    until [[ $("$BIZRA_POSTGRES/psql" "$postgres_url" -Atc "SELECT height >= $1 FROM bizra.watermark" 2>/dev/null) == t ]]; do
        kill -0 "$projecting" || { cat projection.log >&2; exit 1; }
        sleep 0.1
    done
    "$BIZRA_POSTGRES/pg_dump" --no-owner "$postgres_url"
}

# The queries to record, and the files to archive. A devnet creates its other files at every start.
queries=()
files=(genesis.json owner.key v0/{database,signer,snapshots})
# shellcheck source-path=SCRIPTDIR source=features.sh
. "$here/features.sh"
# shellcheck source-path=SCRIPTDIR source=stores.sh
. "$here/stores.sh"
# Payouts, wallet stores and capacity votes came with the same release.
has_stores=
if [[ -n $checkout ]] && "$node" payout --help &>/dev/null; then has_stores=1; fi
# An early cut-off needs a longer era, and a validator whose power can change by less than a third.
has_early_cutoffs=
era_blocks=32
power=1
if [[ $("$node" genesis --help) == *'Blocks per era'* ]]; then has_early_cutoffs=1 era_blocks=64 power=100; fi
[[ -z $checkout ]] || build_payers
[[ -z $projection ]] || start_postgres

owner=$("$node" keygen --out owner.key)
other=$("$node" keygen --out other.key)
"$node" init-key --data-dir v0 --chain-id devnet --node-name v0 --volume-id devnet-v0 >v0.json
"$node" genesis --chain-id devnet --validator v0.json:$power --owner "v0:$owner" --account "$owner:1000000" \
    --epoch-blocks $era_blocks --out genesis.json

start
submit tx send --to "$other" --amount 1000 --memo 'Miete für März · 家賃 🏠'
submit tx send --to "$other" --amount 1 --nonce 77
submit stake reserve 3000
submit stake release 9999
submit stake release 500
load 120 60
[[ -z $checkout ]] || record_assets
[[ -z $has_stores ]] || record_capacity_vote
[[ -z $has_stores ]] || record_finished_payments
# After a restart, the database has both tables and a write-ahead log.
stop
[[ -z $has_stores ]] || record_open_payments
start
[[ -z $has_stores ]] || record_unnoticed_payments
# A burst produces batches that are large enough for body files.
load 300 20000
submit tx send --to "$other" --amount 7 --memo 'after the restart'
submit stake release 9999
[[ -z $checkout ]] || record_journals
[[ -z $has_early_cutoffs ]] || record_early_cutoff
load 60 60
height=$(curl --silent --show-error --fail http://127.0.0.1:27902/v1/chain | sed 's/.*"finalizedHeight":\([0-9]*\).*/\1/')
{
    comma='{'
    answer "/v1/accounts/$owner?height=$height"
    answer "/v1/accounts/$other?height=$height"
    answer "/v1/validators/$owner?height=$height"
    [[ -z $has_stores ]] || answer_pending_vote
    [[ -z $has_early_cutoffs ]] || answer "/v1/validator-sets/$early_epoch"
    answer "/v1/validator-sets/$(latest_set epoch)"
    answer "/v1/checkpoints/$((height / 32 * 32))"
    answer "/v1/blocks/$height"
    for query in "${queries[@]}"; do answer "$query?height=$height"; done
    while read -r id; do answer "/v1/transactions/$id"; done <ids
    printf '\n}\n'
} >answers.json
[[ -z $checkout ]] || record_offline_files
[[ -z $projection ]] || dump_read_model "$height" >read-model.sql
stop
[[ -z $checkout ]] || record_backup_and_address_book

tar --create --gzip --owner 0 --group 0 --exclude 'LOG*' --file "$here/$2.tar.gz" "${files[@]}"
cp answers.json "$here/$2.json"
[[ -z $projection ]] || gzip --best --no-name <read-model.sql >"$here/$2.sql.gz"
