// Queries, events and offline receipts.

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
    async 'height 0 is the genesis, and no term of 0 gets a default'() {
      const { open, to } = await newAccount();
      const wallet = await open();
      await wallet.pay({ to, amount: 5n });
      const sender = wallet.address;
      const { height, balance } = await client.account(sender, { height: 0n });
      assert.deepEqual([height, balance, (await client.keys(sender, { height: 0n })).height], [0n, 0n, 0n]);
      const actions = [{ kind: 'Pay', party: sender, asset: 0, recipient: to, amount: 1n }];
      const prepare = (terms) => client.prepare({ sender, signers: [sender], actions, ...terms });
      const { fee, nonce } = await prepare({ fee: 0n, nonce: 0n });
      assert.deepEqual([fee, nonce], [0n, 0n]);
      await assert.rejects(prepare({ expiryHeight: 0n }), /expiry/i);
    },

    async 'a statement needs a valid period and a read model'() {
      const { to } = await newAccount();
      await assert.rejects(client.statement(to, 0), { reason: 'NoHistory' });
      for (const from of [Date.now(), new Date('tomorrow'), -1n]) {
        await assert.rejects(client.statement(to, 0, { from }), { name: 'FormatError' });
      }
    },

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
      const expected = await Array.fromAsync(client.events({ ...options, follow: false }));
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
