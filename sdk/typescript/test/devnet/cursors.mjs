// Cursors and filters. tests/services/edge covers restores and pruning for all SDKs.

import assert from 'node:assert/strict';

import { Client, COIN, ConnectionError } from '@bizra/sdk';

import { serve } from '../support/server.mjs';

function history(client, options) {
  return Array.fromAsync(client.events({ ...options, follow: false }));
}

export function cursorTests({ url, client, newAccount }) {
  async function deposit() {
    const { open, to } = await newAccount();
    const { height } = await (await open()).pay({ to, amount: 5n });
    const [event] = await history(client, { from: `${height}:0`, types: ['Transferred'], accounts: [to] });
    return event;
  }

  return {
    async 'events are filtered by account and asset'() {
      const { recipient } = await deposit();
      const select = (assets) => history(client, { from: '1:0', accounts: [String(recipient)], assets });
      assert.deepEqual((await select([COIN, 7])).map(({ type }) => type), ['TransactionSubmitted', 'Transferred']);
      assert.deepEqual(await select([7]), []);
    },

    async 'a position becomes a cursor that advances without events and detects another block'() {
      const [{ position, height, index, cursor, recipient, blockHash }, cursors] = [await deposit(), []];
      const options = { after: position, accounts: [recipient], onProgress: (cursor) => cursors.push(cursor) };
      assert.deepEqual(await history(client, options), []);
      assert.deepEqual([position, cursors[0], cursors.length > 1], [`${height}:${index}`, cursor, true]);
      const after = cursor.replace(blockHash, '0'.repeat(64));
      await assert.rejects(history(client, { after }), { name: 'HistoryChanged', commonHeight: 0n });
    },

    async 'a failure to save the cursor is not retried'() {
      const onProgress = () => Promise.reject(new ConnectionError('from the callback'));
      await assert.rejects(history(client, { onProgress }), /from the callback/);
    },

    async 'a node without cursors resumes by position and refuses filters'(t) {
      const [{ cursor: after, position, height, index, recipient }, ids] = [await deposit(), []];
      const older = await serve(t, (request, response) => {
        ids.push(request.headers['last-event-id']);
        response.writeHead(307, { location: url + request.url.replace('cursors=', 'unknown=') }).end();
      });
      const [{ cursor }] = await history(new Client(older), { after });
      assert.deepEqual([ids, cursor], [[after, position], `${height}:${index + 1}`]);
      for (const filter of [{ accounts: [recipient] }, { assets: [COIN] }]) {
        await assert.rejects(history(new Client(older), { after, ...filter }), { reason: 'UnsupportedFilter' });
      }
    },
  };
}
