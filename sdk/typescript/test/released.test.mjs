// Opens the files of released versions. features.sh and stores.sh in node/core/tests/released describe them.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { parseValidatorList, validatorsFromGenesis, verifyReceipt } from '@bizra/sdk';
import { FileJournal, openStore } from '@bizra/sdk/node';

import { assertCompletedOnce, startReleased, WITH_STORES } from './support/released.mjs';

// The timeout only ends a test that hangs.
const options = { timeout: 300_000 };

for (const commit of ['b9989e2c', ...WITH_STORES]) {
  test(`the files of release ${commit}`, options, async (t) => {
    const devnet = await startReleased(t, commit);
    const read = (name) => readFile(join(devnet.dir, name), 'utf8');

    await t.test('the open payment of a journal is completed exactly once', async () => {
      const recorded = await read('typescript.jsonl');
      const storage = () => ({ journal: new FileJournal(join(devnet.dir, 'typescript.jsonl')) });
      await assertCompletedOnce(devnet, 'typescript.key', storage);
      assert.equal(await read('typescript.jsonl'), recorded, 'the wallet must not sign again');
    });

    await t.test('an offline receipt verifies', async () => {
      const expected = JSON.parse(await read('expected/receipt.json'));
      const founders = validatorsFromGenesis(await readFile(devnet.genesisFile));
      for (const trusted of [founders, parseValidatorList(await read('validators.json'))]) {
        const { status, transaction } = verifyReceipt(await read('receipt.json'), trusted);
        assert.deepEqual([status, transaction.id], ['Applied', expected.id]);
      }
    });
  });
}

for (const commit of WITH_STORES) {
  test(`the open payment of a SQLite store of release ${commit} is completed exactly once`, options, async (t) => {
    const devnet = await startReleased(t, commit);
    const storage = () => ({ store: openStore(join(devnet.dir, 'stores/typescript.db')) });
    await assertCompletedOnce(devnet, 'stores/typescript-sqlite.key', storage);
  });
}
