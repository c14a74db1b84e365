# shellcheck shell=bash disable=SC2154
# The steps of make.sh that need b9989e2c or a later release. They add these files to the archive:
#
#   backup/                                    a backup of the chain; owners.age stands for the encrypted owner seed
#   receipt.json, validators.json, links.txt   an offline receipt, and the files that verify it
#   mint.bin, mint.sig, second.key             a prepared mint, one of its two signatures, and the key for the other
#   v0/address-book                            the records of v0 and of two authorized nodes
#   SDK.jsonl, SDK.key                         the journal of each SDK; see record_journals
#   expected/                                  what the released version reported about these files
#
# Nothing may expire with the date. Transactions expire by height, so they stay valid in the archive.

build_payers() {
    local libraries
    mapfile -t libraries < <(find "${CARGO_BUILD_BUILD_DIR:-$(dirname "$node")}" '(' -name '*.rlib' -o -name '*.so' ')' -printf '-L%h\n' | sort -u)
    # Runs in the checkout, which selects the toolchain that built the libraries.
    (cd "$checkout" && rustc --edition 2024 -o "$work/payer" "$here/payers/payer.rs" "${libraries[@]}" \
        --extern bizra_client --extern bizra_transaction --extern tokio)
    python_path=$("$checkout/sdk/python/test.sh" environment)
    (cd "$checkout/sdk/typescript" && { [[ -d node_modules ]] || npm ci; } && npm run pretest)
    mkdir -p node_modules/@bizra
    ln -s "$checkout/sdk/typescript" node_modules/@bizra/sdk
    cp "$here/payers/payer.mjs" .
}

# Sends a transaction that must be applied, and records its ID.
apply() { "$node" "$@" --wait --output json | jq --exit-status --raw-output .id >>ids; }

# Uses every action of protocol version 5. Two of three keys sign for the minter of asset 1.
record_assets() {
    local third
    minter=$("$node" keygen --out minter.key)
    first=$("$node" keygen --out first.key)
    second=$("$node" keygen --out second.key)
    third=$("$node" keygen --out third.key)
    apply tx send --to "$minter" --amount 100
    apply keys set "$first" "$second" "$third" --threshold 2 --from "$minter" --key={minter,first,second,third}.key
    apply asset create EUR --decimals 2 --minter "$minter"
    apply asset mint 1 --to "$owner" --amount 100000 --from "$minter" --key={first,third}.key
    apply asset create GOLD --decimals 0 --cap 500 --powers allowlist,freeze,clawback,pause
    apply asset allow 2 "$owner"
    apply asset allow 2 "$other"
    apply asset mint 2 --to "$other" --amount 10
    cat >swap.json <<JSON
[
  {"kind": "Pay", "asset": 1, "recipient": "$other", "amount": "21000"},
  {"kind": "Pay", "party": "$other", "asset": 2, "recipient": "$owner", "amount": "3"}
]
JSON
    apply tx send --actions swap.json --from "$owner" --key={owner,other}.key --memo swap
    swap=$(tail -n 1 ids)
    apply asset freeze 2 "$other"
    submit tx send --actions swap.json --from "$owner" --key={owner,other}.key
    apply asset clawback 2 "$other" --to "$owner" --amount 2
    apply asset burn 2 --amount 1
    apply asset pause 2
    queries+=("/v1/accounts/$minter/keys" /v1/assets/{1,2} /v1/assets/{1,2}/holdings/{"$owner","$other"})
}

# create_payer KEY: creates an account with 100 base units each of the coin and of asset 1.
create_payer() {
    local payer
    payer=$("$node" keygen --out "$1")
    apply tx send --to "$payer" --amount 100
    apply tx send --to "$payer" --amount 100 --asset 1
}

# Each SDK pays the owner twice from a new account, which has 100 base units each of the coin and of asset 1. The
# payment "paid" (5 of the coin) is applied. The payer exits before it sends "open" (7 of asset 1, memo "März").
record_journals() {
    local sdk rest=http://127.0.0.1:27902
    for sdk in rust python typescript; do
        create_payer $sdk.key
        files+=("$sdk".{key,jsonl})
    done
    ./payer "$BIZRA_NODE" "$owner"
    PYTHONPATH=$python_path python3 -B "$here/payers/payer.py" $rest "$owner"
    node payer.mjs $rest "$owner"
}

record_offline_files() {
    mkdir -p expected
    "$node" proof export "$swap" >receipt.json
    "$node" proof validators --genesis genesis.json --trust-period 86400 >validators.json
    "$node" proof links >links.txt
    "$node" proof check --offline receipt.json --genesis genesis.json --output json >expected/receipt.json
    "$node" asset mint 1 --to "$other" --amount 250 --from "$minter" --signer={"$first","$second"} --prepare mint.bin
    "$node" tx sign mint.bin --key first.key >mint.sig
    "$node" tx show mint.bin --output json >expected/mint.json
    "$node" tx attach mint.bin --signature mint.sig --key second.key >expected/mint.hex
    files+=(expected receipt.json validators.json links.txt mint.{bin,sig} second.key)
}

# run_peer NAME PORT SETTING [OPTION...]: runs a node with a section [peering].
run_peer() {
    cat >>"$1/node.toml" <<TOML
[peering]
listen = "127.0.0.1:$2"
addresses = ["127.0.0.1:$2", "localhost:$2"]
seeds = ["127.0.0.1:27905"]
members = ["$minter"]
allow_loopback = true
shutdown_wait_seconds = 0
$3
TOML
    "$node" run --config "$1/node.toml" "${@:4}" 2>>nodes.log &
    nodes+=" $!"
}

# authorize NAME OPTION...
authorize() {
    "$node" init-key --data-dir "$1" --chain-id devnet --node-name "$1" --volume-id "devnet-$1" >"$1.json"
    "$node" validator authorize-node "$1.json" --genesis genesis.json "${@:2}"
}

backup_metric() { curl --silent http://127.0.0.1:27904/metrics | sed -n "s/^bizra_backup_$1 //p"; }

record_backup_and_address_book() {
    local short long process hash expiry=--until=9000-01-01T00:00:00Z
    # An authorization by several keys has another encoding.
    short=$(authorize f0 $expiry --key owner.key)
    long=$(authorize f1 $expiry --owner "$minter" --key first.key)
    long=$(authorize f1 $expiry --owner "$minter" --add-to "$long" --key second.key)
    sed -E '/^\[tls\]/,/^$/d; s/\bv0\b/f0/; s/:2790/:2792/' v0/node.toml >f0/node.toml
    sed -E '/^\[tls\]/,/^$/d; s/\bv0\b/f1/; s/:2790/:2793/' v0/node.toml >f1/node.toml
    mkdir backup
    echo 'age-encryption.org/v1 test data' >owners.age
    run_peer v0 27905 '' --backup "file://$work/backup" --backup-owner-seed owners.age
    run_peer f0 27925 "authorization = \"$short\""
    run_peer f1 27935 "authorization = \"$long\""
    until [[ $(grep -cs . v0/address-book) -eq 3 && $(backup_metric height) -gt $height &&
        $(backup_metric snapshot_height) -gt 0 ]]; do
        for process in $nodes; do kill -0 "$process" || { cat nodes.log >&2; exit 1; }; done
        sleep 0.5
    done
    curl --silent --show-error --fail http://127.0.0.1:27904/peers |
        jq '[.nodes[] | {name, publicKey, owner, addresses}]' >expected/peers.json
    stop
    hash=$(sha256sum genesis.json | cut -d ' ' -f 1)
    for point in genesis snapshot; do
        "$node" backup verify "file://$work/backup" --genesis-hash "$hash" --from $point --output json |
            jq 'del(.seconds)' >expected/backup-$point.json
    done
    files+=(backup owners.age v0/address-book)
}
