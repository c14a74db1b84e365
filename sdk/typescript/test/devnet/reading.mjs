// Events and offline receipts.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { Client, memoText, validatorsFromGenesis, verifyReceipt } from '@bizra/sdk';

import { proxy } from '../support/server.mjs';

/** Ends a response after `limit` bytes, which is usually inside an event. */
function cut(response, limit) {
  const transform = (chunk, controller) => {
    controller.enqueue(chunk.subarray(0, limit));
    if ((limit -= chunk.length) <= 0) controller.terminate();
  };
  return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
}

export function readingTests({ url, genesisFile, client, newAccount }) {
  return {
    async 'events arrive once and in order across reconnects'(t) {
      const { open, to } = await newAccount();
      const wallet = await open();
      const memos = [...'abcdefgh'];
      const from = `${(await client.chain()).finalizedHeight}:0`;
      const payments = Promise.all(memos.map((memo) => wallet.pay({ to, amount: 1n, memo })));
      let connections = 0;
      const flaky = await proxy(t, url, async ({ forward }) => cut(await forward(), 1000 * ++connections));
      const [options, events] = [{ from, types: ['Transferred'] }, []];
      const ours = () => events.filter(({ recipient }) => recipient.equals(to)).map(({ memo }) => memoText(memo));
      for await (const event of new Client(flaky).events(options)) {
        events.push(event);
        if (ours().length === memos.length) break;
      }
      await payments;
      const expected = [];
      for await (const event of client.events({ ...options, follow: false })) expected.push(event);
      assert.deepEqual([ours(), events], [memos, expected.slice(0, events.length)]);
      assert.ok(connections > 1);
    },

    async 'a receipt from a later epoch verifies with the genesis and the links'() {
      const { open, to } = await newAccount(10n ** 6n);
      const wallet = await open();
      // Payments make blocks faster than an idle chain does.
      const pay = () => wallet.pay({ to, amount: 5n, memo: 'proof' });
      let receipt, file;
      do receipt = await pay();
      while (receipt.height <= 33n);
      const exported = client.exportReceipt(receipt.id).finally(() => (file = true));
      while (!file) await pay();
      file = await exported;

      const [list, links] = [validatorsFromGenesis(await readFile(genesisFile)), await client.epochLinks()];
      const { id, status, height, transaction } = verifyReceipt(file, list, links);
      assert.deepEqual([id, status, height, transaction.amount], [receipt.id, 'Applied', receipt.height, 5n]);
      assert.deepEqual(await client.validatorChanges(), links.slice(0, 1));
      assert.throws(() => verifyReceipt(file, list, ['00', ...links]), { reason: 'InvalidLink' });
      assert.throws(() => verifyReceipt(file.replace('"outcome":0', '"outcome":3'), list), { reason: 'InvalidProof' });
    },
  };
}
