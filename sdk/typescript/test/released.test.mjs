// Opens the files of a released version. node/tests/released/features.sh describes them.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { Client, parseValidatorList, toHex, validatorsFromGenesis, verifyReceipt, Wallet } from '@bizra/sdk';
import { FileJournal, readKeyFile } from '@bizra/sdk/node';

import { startDevnet } from './support/devnet.mjs';

const archive = join(import.meta.dirname, '../../../node/tests/released/b9989e2c.tar.gz');

// The timeout only ends a test that hangs.
test('the files of a released version', { timeout: 300_000 }, async (t) => {
  const { url, dir, genesisFile, stop } = await startDevnet({ archive });
  t.after(stop);
  const read = (name) => readFile(join(dir, name), 'utf8');

  await t.test('the open payment of a journal is completed exactly once', async () => {
    const client = new Client(url);
    const signer = await readKeyFile(join(dir, 'typescript.key'));
    const owner = await readKeyFile(join(dir, 'owner.key'));
    const [from, to] = [signer, owner].map(({ publicKey }) => toHex(publicKey));
    const recorded = await read('typescript.jsonl');
    assert.equal((await client.account(from)).nonce, 1n);
    for (let start = 0; start < 2; start++) {
      const wallet = await Wallet.open({ client, signer, journal: new FileJournal(join(dir, 'typescript.jsonl')) });
      await wallet.pay({ to, amount: 5n, id: 'paid' });
      await wallet.pay({ to, amount: 7n, asset: 1, memo: 'März', id: 'open' });
      const [account, holding] = [await client.account(from), await client.holding(1, from)];
      assert.deepEqual([account.nonce, account.balance, holding.balance], [2n, 95n, 93n]);
    }
    assert.equal(await read('typescript.jsonl'), recorded, 'the wallet must not sign again');
  });

  await t.test('an offline receipt verifies', async () => {
    const expected = JSON.parse(await read('expected/receipt.json'));
    const founders = validatorsFromGenesis(await readFile(genesisFile));
    for (const trusted of [founders, parseValidatorList(await read('validators.json'))]) {
      const { status, transaction } = verifyReceipt(await read('receipt.json'), trusted);
      assert.deepEqual([status, transaction.id], ['Applied', expected.id]);
    }
  });
});
