import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Client, ConnectionError } from '@bizra/sdk';

import { serve } from './support/server.mjs';

const HASH = 'ab'.repeat(32);
const ACCOUNT =
  `{"address":"${HASH}","balance":"5","nonce":${2n ** 53n + 1n},"nextNonce":${2n ** 64n - 1n},"height":1}`;

function event(height) {
  return `id: ${height}:0\nevent: X\ndata: ${JSON.stringify({ height, index: 0, type: 'X', blockHash: HASH })}\n\n`;
}

test('64-bit numbers are not rounded', async (t) => {
  const client = new Client(await serve(t, (_, response) => response.end(ACCOUNT)));
  const { nonce, nextNonce } = await client.account(HASH);
  assert.deepEqual([nonce, nextNonce], [2n ** 53n + 1n, 2n ** 64n - 1n]);
});

test('a read retries transient failures, each time with a fresh token', async (t) => {
  const tokens = [];
  const url = await serve(t, (request, response) => {
    tokens.push(request.headers.authorization);
    if (tokens.length === 1) response.destroy();
    else if (tokens.length === 2) response.writeHead(503).end('no healthy upstream');
    else response.end(ACCOUNT);
  });
  await new Client(url, { token: async () => `t${tokens.length}` }).account(HASH);
  assert.deepEqual(tokens, ['Bearer t0', 'Bearer t1', 'Bearer t2']);
});

test('a read pauses for as long as Retry-After requests', async (t) => {
  const client = new Client(await serve(t, (_, response) => response.writeHead(429, { 'retry-after': '47' }).end()));
  const [controller, { setTimeout }] = [new AbortController(), globalThis];
  t.mock.method(globalThis, 'setTimeout', (callback, ms, ...rest) => {
    if (ms === 47_000) queueMicrotask(() => controller.abort(new Error('paused')));
    return setTimeout(callback, ms, ...rest);
  });
  await assert.rejects(client.chain({ signal: controller.signal }), /paused/);
});

test('a denied request is not retried', async (t) => {
  let requests = 0;
  const client = new Client(await serve(t, (_, response) => response.writeHead(401).end(`denied ${++requests}`)));
  await assert.rejects(client.chain(), { name: 'ApiError', status: 401, message: 'Http401: denied 1' });
});

test("the deadline covers a response's body and the token function", async (t) => {
  const url = await serve(t, (_, response) => response.write('{'));
  for (const token of [undefined, () => new Promise(() => {})]) {
    await assert.rejects(new Client(url, { timeoutMs: 50, token }).submit(new Uint8Array(1)), ConnectionError);
  }
});

test('a stream resumes from its opening ID, drops repeats, and ends with a permanent error', async (t) => {
  const error = (status, title) => `event: error\ndata: ${JSON.stringify({ status, title, detail: '' })}\n\n`;
  const bodies = [
    'retry: 1000\nid: 8:3\n\n',
    event(9) + error(404, 'FutureHeight'),
    `${event(9)}: heartbeat\n\n${event(10)}${error(410, 'Pruned')}`,
  ];
  const [resumed, seen] = [[], []];
  const url = await serve(t, (request, response) => {
    resumed.push(request.headers['last-event-id']);
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end(bodies.shift());
  });
  const follow = async () => {
    for await (const { position } of new Client(url).events()) seen.push(position);
  };
  await assert.rejects(follow, { reason: 'Pruned' });
  assert.deepEqual({ resumed, seen }, { resumed: [undefined, '8:3', '9:0'], seen: ['9:0', '10:0'] });
});
