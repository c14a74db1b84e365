#!/usr/bin/env bash
# rules.sh NODE VERSION: records a chain that stays at one protocol version, with a released `bizra-node` of 0.3.0 or
# later. Every version gets the same transactions, which are chosen because their outcomes differ between versions.
#
#   protocol-VERSION.tar.gz   the genesis, the database of v0 and the keys of all validators; the keys are test data
#   protocol-VERSION.json     the node's responses to queries about the chain
#   protocol-VERSION.txt      the outcome of each step, for readers
#
# It needs jq, openssl and pkill.
set -euo pipefail
shopt -s inherit_errexit
node=$(realpath "$1")
version=$2
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
devnet=
stop() {
    [[ -z $devnet ]] || { resume; kill "$devnet"; wait "$devnet"; } || true
    devnet=
}
trap 'stop; rm -r "$work"' EXIT
cd "$work"
# Different versions can be recorded at the same time.
base_port=$((26000 + 100 * version))
export BIZRA_NODE=http://127.0.0.1:$((base_port + 1)) BIZRA_PROTOCOL_VERSION_LIMIT=$version
rest=http://127.0.0.1:$((base_port + 2))
# An era of 32 blocks has no room for an early cut-off.
era_blocks=$((version < 7 ? 32 : 64))
founders=(o0 o1 o2 o3)
accounts=("${founders[@]}" joiner absentee squatter rival payer emptied drained reporter)
declare -A address

get() { curl --silent --show-error --fail "$rest$1"; }
# number FIELD: prints a numeric field of a response. It starts much faster than jq.
number() { sed "s/.*\"$1\":\([0-9]*\).*/\1/"; }
height() { get /v1/chain | number finalizedHeight; }
nonce() { get "/v1/accounts/${address[$1]}" | number nonce; }
minimum_fee() { get /v1/chain | jq --raw-output '.policy.minimumFee // 0'; }

# Without v2 and v3, the chain has no quorum.
halt() { pkill -STOP --parent "$devnet" --full '/v[23]/node.toml'; }
resume() { pkill -CONT --parent "$devnet" || true; }

# pass_eras COUNT: sends transfers until this many scheduled cut-offs have passed and their sets have taken over.
pass_eras() {
    local target=$((($(height) / era_blocks + $1) * era_blocks)) next nonce
    until [[ $(get "/v1/validator-sets/$(get "/v1/blocks/$(height)" | number epoch)" | number cutoff) -ge $target ]]; do
        next=$(nonce payer)
        for nonce in $(seq "$next" $((next + 3))); do
            "$node" tx send --key payer.key --to payer.key --amount 0 --nonce "$nonce" --wait 120 &>send.log || { cat send.log >&2; exit 1; }
        done
    done
    get /v1/validator-sets/latest |
        jq --raw-output '"  set of cut-off \(.cutoff): \([.members[] | "\(.nodeName)/\(.consensusKey[:4])=\(.power)"] | join(" "))"' | tee -a outcomes.txt
}

# note STEP ID: records the receipt of a transaction, or that it has none.
note() {
    local outcome='no receipt'
    if [[ -n $2 ]] && get "/v1/transactions/$2?waitMilliseconds=3000" >receipt.json 2>/dev/null && jq --exit-status .height receipt.json >/dev/null; then
        outcome=$(jq --raw-output '.failure // .status' receipt.json)
        echo "$2" >>ids
    fi
    echo "$1: $outcome" | tee -a outcomes.txt
}

# send STEP ACCOUNT COMMAND...: sends a transaction, which may fail or be rejected.
send() {
    local id
    id=$({ "$node" "${@:3}" --key "$2.key" --nonce "$(nonce "$2")" --wait 30 --output json || true; } | jq --raw-output '.id // empty')
    note "$1" "$id"
}

# post REST HEX: submits a signed transaction and prints its ID, or nothing if the node rejects it.
post() { curl --silent "$1/v1/transactions" --json "{\"transaction\": \"$2\"}" | jq --raw-output '.id // empty'; }

# transfer ACCOUNT NONCE EXPIRY AMOUNT FEE: prints a signed transfer.
transfer() {
    "$node" tx sign --key "$1.key" --chain-id devnet --to "${address[payer]}" --nonce "$2" --expiry-height "$3" --amount "$4" --fee "$5"
}

to_hex() { basenc --base16 --wrap 0; }
from_hex() { tr a-f A-F <<<"$1" | basenc --base16 --decode; }

# sign SEED DOMAIN MESSAGE: prints an Ed25519 signature. The seed, the message and the result are in hex.
sign() {
    from_hex "302e020100300506032b657004220420$1" >key.der
    { printf '%s\0' "$2"; from_hex "$3"; } >message
    openssl pkeyutl -sign -rawin -keyform DER -inkey key.der -in message | to_hex
}

# prove DIRECTORY ACCOUNT [OPTION...]: writes proof.json for the key of a node.
prove() { "$node" validator prove-key --data-dir "$1" --volume-id "devnet-$1" --owner "${address[$2]}" "${@:3}" >proof.json; }

# vote STEP COMMAND...: the founders and the joiner, who have a quorum, cast the same vote.
vote() {
    local owner
    for owner in "${founders[@]}" joiner; do send "$1 ($owner)" "$owner" validator "${@:2}"; done
}

# Four validators have a power of 30 each. The full node f0 will join them, and f1 will take over from v1.
start_chain() {
    local name options=()
    for name in "${accounts[@]}"; do address[$name]=$("$node" keygen --out "$name.key"); done
    # The reporter's seed is 32 bytes of value 1.
    address[reporter]=8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c
    for name in "${accounts[@]}"; do options+=(--account "${address[$name]}:1000000000000"); done
    for name in v0 v1 v2 v3 absent; do
        "$node" init-key --data-dir $name --chain-id devnet --node-name $name --volume-id devnet-$name >$name.json
        [[ $name == absent ]] || options+=(--validator "$name.json:30" --owner "$name:${address[o${name#v}]}")
    done
    "$node" genesis --chain-id devnet "${options[@]}" --protocol-version "$version" --epoch-blocks $era_blocks \
        --unbonding-epochs 2 --admission stake --minimum-fee 0 --out genesis.json

    "$node" devnet --full-nodes 2 --dir . --base-port $base_port >devnet.log 2>&1 &
    devnet=$!
    until grep -q 'are ready' devnet.log; do
        kill -0 "$devnet" || { cat devnet.log >&2; exit 1; }
        sleep 0.1
    done
}

# Version 3 charges for failures, and for emptying an account.
record_failures() {
    send 'a release without stake' squatter stake release 1 --fee 3
    send 'a registration without stake' squatter validator register idle
    send 'a deactivation without a validator' squatter validator deactivate
    send 'emptying an account without a fee' emptied tx send --to "${address[rival]}" --amount 1000000000000 --fee 0
    send 'emptying an account with a fee' emptied tx send --to "${address[rival]}" --amount 999999999999 --fee 1
}

# A node admits only transactions that its own state allows. While the chain is halted, v1 therefore gets a transfer that
# drains an account, and v0 gets others that conflict with it. Version 3 skips most of those that earlier versions fail.
record_conflicts() {
    local later drain same_nonce overdraft high_fee
    halt
    later=$(($(height) + 1000))
    drain=$(post "http://127.0.0.1:$((base_port + 12))" "$(transfer drained 0 $later 999999999990 1)")
    same_nonce=$(post "$rest" "$(transfer drained 0 $later 1 1)")
    overdraft=$(post "$rest" "$(transfer drained 1 $later 1000 1)")
    high_fee=$(post "$rest" "$(transfer drained 2 $later 1 1000)")
    resume

    note 'a transfer of nearly the whole balance' "$drain"
    note 'another transfer with its nonce' "$same_nonce"
    note 'a transfer of more than the rest' "$overdraft"
    note 'a fee of more than the rest' "$high_fee"
}

# A transfer expires with the next block. It misses that block if a running leader has proposed it during the halt.
record_expiry() {
    local id
    until
        halt
        sleep 1.2
        id=$(post "$rest" "$(transfer rival "$(nonce rival)" $(($(height) + 1)) 1 1)")
        resume
        note 'a transfer that expires with the next block' "$id"
        [[ -n $id && $(tail -n 1 outcomes.txt) != *Applied ]]
    do :; done
}

# report BODY: prints a signed `ReportEquivocation` in format 1, which no command can sign.
report() {
    local unsigned
    unsigned=0109$(printf devnet | to_hex)$(printf %052x 0)${address[reporter]}
    unsigned+=$(printf %016x "$(nonce reporter)" "$(minimum_fee)" $(($(height) + 1000)))$1
    echo "$unsigned$(sign "$(printf '01%.0s' {1..32})" bizra/v1/transaction "$unsigned")"
}

# From version 3, more stake displaces a registration that was never active.
record_registrations() {
    send 'a small stake' squatter stake reserve 1000
    send 'a registration' squatter validator register idle
    send 'a larger stake' rival stake reserve 2000
    send 'a registration of the same name' rival validator register idle
}

# A join and a later rotation do not fit into one cut-off. From version 4, the rotation goes first.
record_join_and_rotation() {
    send "the joiner's stake" joiner stake reserve 30000
    send "the joiner's registration" joiner validator register f0
    pass_eras 1
    prove f0 joiner --genesis genesis.json
    send 'an activation with a proof over the genesis' joiner validator activate --proof proof.json
    prove f0 joiner
    send 'an activation with a proof over a block' joiner validator activate --proof proof.json
    prove f1 o1
    send 'a key rotation' o1 validator rotate-key --proof proof.json
    pass_eras 1
    pass_eras 1
}

# No node has the absentee's key. From version 4, it fails its probation.
record_absent_member() {
    send "the absentee's stake" absentee stake reserve 10000
    send "the absentee's registration" absentee validator register absent
    prove absent absentee
    send "the absentee's activation" absentee validator activate --proof proof.json
    send "a founder's stake" o2 stake reserve 8000
    send 'more stake of the joiner' joiner stake reserve 25000
    pass_eras 1
    pass_eras 3
}

# The joiner's loss of power is too large for any cut-off. From version 3, the stake that backs it is not paid out.
record_unbonding() {
    send 'a release of nearly all stake' joiner stake release 54000
    send 'a release of all stake' joiner stake release 1000
    send 'a release of an idle stake' rival stake release 500
    pass_eras 4
    send 'collecting the stake that still votes' joiner stake release 0
    send 'collecting the idle stake' rival stake release 0
    send "restoring the joiner's stake" joiner stake reserve 40000
}

# Version 3 keeps the unbonding period of the genesis, and version 4 keeps the members' power when its price changes.
record_parameters() {
    echo '{"unbondingEpochs": 1}' >parameters.json
    vote 'a shorter unbonding period' approve-parameters --file parameters.json
    send 'a vote of an outsider' rival validator approve-parameters --file parameters.json
    pass_eras 1
    echo '{"stakePerPower": 2000, "slashPerMille": 100}' >parameters.json
    vote 'a higher price of power' approve-parameters --file parameters.json
    pass_eras 2
}

# The chain changes to admission by approval. It then approves the absentee, and expels it.
record_ballots() {
    local capacity=()
    [[ $version -lt 6 ]] || capacity=(--entry-price 2)
    vote 'a policy' approve-policy --admission approval --minimum-fee 1 "${capacity[@]}"
    pass_eras 1
    send 'a vote below the minimum fee' o3 validator approve-policy --minimum-fee 9 --fee 0
    vote 'an approval' approve "${address[absentee]}" --power 3
    prove absent absentee
    send 'an activation of the approved owner' absentee validator activate --proof proof.json
    pass_eras 2
    vote 'an expulsion' approve "${address[absentee]}" --power 0
    pass_eras 1
}

# The key of v2 signs two notarize votes for one view. Only the ledger sees them.
record_jailing() {
    local epoch view digest body seed
    epoch=$(get "/v1/blocks/$(height)" | jq .epoch)
    view=$(printf %016x%016x "$epoch" 1)
    seed=$(to_hex <v2/signer/consensus.key)
    body=$(get "/v1/validators/${address[o2]}" | jq --raw-output .consensusKey)$view
    for digest in "$(printf %064x 1)" "$(printf %064x 2)"; do
        body+=02$digest$(sign "$seed" bizra/v1/vote "$(sha256sum genesis.json | cut -c 1-64)${view}02$digest")
    done
    note 'a report of an equivocation' "$(post "$rest" "$(report "$body")")"
    note 'a second report' "$(post "$rest" "$(report "$body")")"
    send "the absentee's deactivation" absentee validator deactivate
    pass_eras 3
    send "the absentee's deregistration" absentee validator deregister
}

# Prints the paths of the queries to record. Their responses do not change when the chain continues.
queries() {
    local height name
    height=$(height)
    for name in "${accounts[@]}"; do echo /v1/{accounts,validators}/"${address[$name]}?height=$height"; done
    seq --format '/v1/checkpoints/%.0f' 16 16 $((height - 32))
    seq --format '/v1/epochs/%.0f' 0 $(($(get "/v1/blocks/$height" | jq .epoch) - 1))
    echo "/v1/blocks/$height"
    sed 's|^|/v1/transactions/|' ids
}

start_chain
record_failures
record_conflicts
record_expiry
record_registrations
record_join_and_rotation
record_absent_member
record_unbonding
record_parameters
[[ $version -lt 4 ]] || record_ballots
record_jailing

[[ $(get /v1/validator-sets/latest | jq .protocolVersion) -eq $version ]]
paths=$(queries)
for path in $paths; do
    response=$(get "$path")
    echo "\"$path\": $response,"
done >responses
stop
# A start moves the write-ahead log into tables, which are a third of its size.
"$node" run --config v0/node.toml 2>v0.log &
devnet=$!
until height &>/dev/null; do
    kill -0 "$devnet" || { cat v0.log >&2; exit 1; }
    sleep 0.1
done
stop

name=$here/protocol-$version
tar --create --gzip --owner 0 --group 0 --exclude 'LOG*' --file "$name.tar.gz" genesis.json v0/database v[0-3]/signer
sed '1s/^/{\n/; $s/,$/\n}/' responses >"$name.json"
cp outcomes.txt "$name.txt"
