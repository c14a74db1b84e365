#!/usr/bin/env bash
# first-payment.sh: installs the archives in /downloads as docs/install.md says, starts a devnet and makes a payment.
# release.sh runs it on a disposable system.
set -euo pipefail
cd /downloads
sha256sum --check --ignore-missing SHA256SUMS
tar --extract --directory /usr/local/bin --file bizra-node-*.tar.gz --exclude LICENSE
tar --extract --directory /usr/local/bin --file kubectl-bizra-*.tar.gz kubectl-bizra
for program in bizra bizra-node bizra-operator bizra-projection kubectl-bizra; do
    "$program" --version
done

touch devnet.log
bizra-node devnet >devnet.log 2>&1 &
devnet=$!
until grep --quiet 'are ready' devnet.log; do
    kill -0 "$devnet" || { cat devnet.log >&2; exit 1; }
    sleep 0.1
done

export BIZRA_NODE=http://127.0.0.1:27101
bizra keygen --out shop.key
bizra tx send --key devnet/account.key --to shop.key --amount 250 --wait
bizra account shop.key --output json | tee shop.json
grep --quiet '"balance": "250"' shop.json || { echo "first-payment.sh: the shop's balance is not 250" >&2; exit 1; }
bizra light --genesis devnet/genesis.json

kill "$devnet"
wait "$devnet"
