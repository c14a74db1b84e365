#!/usr/bin/env bash
# run.sh COMMIT: upgrades a chain of that release to the program in BIZRA_NODE_BINARY, one validator at a time. Programs
# with the release's Python, TypeScript and Rust SDKs pay meanwhile, and after the new protocol version is active. Each
# payment must be applied exactly once. Run it with `tests/with.sh bizra-node nodejs python --`.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here/../../.."
. scripts/on-exit.sh

old=$(scripts/released.sh "$1")
port=29700
payers=(python typescript rust)
# The payments of each program between two steps.
step_payments=5

work=$(mktemp -d)
on_exit 'jobs -p | xargs -r kill; wait; rm -rf "$work"'
git archive "$1" sdk/python sdk/typescript | tar --extract --directory "$work"
cp "$here/pay.mjs" "$work/sdk/typescript"
cd "$work"
(cd sdk/typescript && npm ci --ignore-scripts --no-audit --no-fund && npx tsc --noCheck) >/dev/null

export BIZRA_NODE=http://127.0.0.1:$((port + 1))
rest=http://127.0.0.1:$((port + 2))
declare -A pid

# wait_for DESCRIPTION COMMAND...
wait_for() {
    local deadline=$((SECONDS + 300))
    until "${@:2}"; do
        ((SECONDS < deadline)) || { echo "timed out waiting for $1" >&2; tail -n 5 ./*.log >&2; exit 1; }
        sleep 0.2
    done
}

monitor() { curl --silent --fail "http://127.0.0.1:$((port + 10 * $1 + 4))/$2"; }
metric() { monitor "$1" metrics | awk -v name="$2" '$1 == name { print $2 }'; }
is_ready() { monitor "$1" readyz >/dev/null; }
is_latest() { [[ $(metric 0 bizra_consensus_protocol_version) == "$latest" ]]; }
paid() { wc -l <"$1.paid"; }
has_paid() { (($(paid "$1") >= $2)); }
has_balance() { [[ $("$old" account "$1-shop.key" --output json | jq -r .balance) == "$2" ]]; }

# start_node INDEX PROGRAM
start_node() {
    "$2" run --config "net/v$1/node.toml" &>>"v$1.log" &
    pid[$1]=$!
}

await_payments() {
    for payer in "${payers[@]}"; do
        wait_for "payments of $payer" has_paid "$payer" $(($(paid "$payer") + step_payments))
    done
}

# Each program prints one line for each payment of one base unit, until the file `stop` exists.
pay_python() { PYTHONPATH=$work/sdk/python/src:$BIZRA_PYTHON_PATH python3 -B "$here/pay.py" "$rest" python.key "$1"; }
pay_typescript() { node sdk/typescript/pay.mjs "$rest" typescript.key "$1"; }
pay_rust() {
    local nodes=$BIZRA_NODE,http://127.0.0.1:$((port + 11))
    until [[ -e stop ]]; do
        "$old" tx send --node "$nodes" --key rust.key --to "$1" --amount 1 --wait 120 --yes
    done
}

"$old" devnet --dir net --base-port "$port" --epoch-blocks 64 --minimum-fee 1 --duration 1 &>devnet.log
for node in 0 1 2 3; do start_node "$node" "$old"; done
for node in 0 1 2 3; do wait_for "v$node" is_ready "$node"; done
first=$(metric 0 bizra_consensus_protocol_version)

for payer in "${payers[@]}"; do
    "$old" tx send --key net/account.key --to "$("$old" keygen --out "$payer.key")" --amount 1000000 --wait 120 &>>fund.log
    shop=$("$old" keygen --out "$payer-shop.key")
    "pay_$payer" "$shop" >"$payer.paid" 2>"$payer.log" &
    pid[$payer]=$!
done

for node in 0 1 2 3; do
    await_payments
    kill "${pid[$node]}" 2>/dev/null || true
    # The last validator may have stopped already, with UpgradeRequired.
    wait "${pid[$node]}" || ((node == 3))
    start_node "$node" "$BIZRA_NODE_BINARY"
    wait_for "v$node" is_ready "$node"
done

latest=$(metric 0 bizra_consensus_supported_protocol_version)
wait_for "protocol version $latest" is_latest
await_payments
touch stop

for payer in "${payers[@]}"; do
    wait "${pid[$payer]}"
    wait_for "the balance that $payer has paid" has_balance "$payer" "$(paid "$payer")"
    echo "$payer: $(paid "$payer") payments from protocol version $first to $latest, each applied once"
done
