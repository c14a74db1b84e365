// The chains and payments that released versions recorded. See features.sh and stores.sh in node/core/tests/released.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { Client, toHex, Wallet } from '@bizra/sdk';
import { readKeyFile } from '@bizra/sdk/node';

import { startDevnet } from './devnet.mjs';

/** The releases whose archives have wallet stores. */
export const WITH_STORES = ['d0957b77', '8b004527'];

/** Continues the chain of a release until the test ends. */
export async function startReleased(t, commit) {
  const archive = join(import.meta.dirname, `../../../../node/core/tests/released/${commit}.tar.gz`);
  const devnet = await startDevnet({ archive });
  t.after(devnet.stop);
  return devnet;
}

/** Repeats both recorded payments with two wallets in turn. `storage` returns the journal or store option of each. */
export async function assertCompletedOnce({ url, dir }, keyFile, storage) {
  const client = new Client(url);
  const signer = await readKeyFile(join(dir, keyFile));
  const owner = await readKeyFile(join(dir, 'owner.key'));
  const [from, to] = [signer, owner].map(({ publicKey }) => toHex(publicKey));
  assert.equal((await client.account(from)).nonce, 1n);

  for (let start = 0; start < 2; start++) {
    const options = storage();
    const wallet = await Wallet.open({ client, signer, ...options, exclusive: start > 0 && 'store' in options });
    assert.equal((await wallet.status('open'))?.nonce, 1n, 'the wallet must know the recorded payment');
    await wallet.pay({ to, amount: 5n, id: 'paid' });
    await wallet.pay({ to, amount: 7n, asset: 1, memo: 'März', id: 'open' });
    await wallet.close();

    const account = await client.account(from);
    const holding = await client.holding(1, from);
    assert.deepEqual([account.nonce, account.balance, holding.balance], [2n, 95n, 93n]);
  }
}
