// HTTP servers on a free loopback port, which close when their test ends.

import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

import { decodeTransaction, fromHex } from '@bizra/sdk';

/** Returns the server's URL. If the handler throws, the connection is cut. */
export async function serve(t, handler) {
  const server = createServer(async (request, response) => {
    try {
      await handler(request, response);
    } catch {
      response.destroy();
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/**
 * `intercept` returns a `Response`, or nothing. It gets the path, the submitted `transactions` and the first of them,
 * `forward`, and `reject`, which makes the node's rejection of them all. Without `batches`, the server is an old one.
 */
export function proxy(t, target, intercept, { batches = true } = {}) {
  return serve(t, async (request, response) => {
    const { method, url: path } = request;
    const body = method === 'POST' ? await text(request) : undefined;
    const { transaction: single = [], transactions: batch } = JSON.parse(body ?? '{}');
    if (batch && !batches) return response.writeHead(405).end();
    const transactions = [batch ?? single].flat().map((hex) => decodeTransaction(fromHex(hex)));
    const reject = (status, reason) => {
      const results = batch?.map(() => ({ status: 'Rejected', reason, detail: 'from the test', retry: false }));
      return results ? Response.json({ results }) : problem(status, reason);
    };
    const lastId = request.headers['last-event-id'];
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    const init = { method, body, headers: lastId ? { 'last-event-id': lastId } : {}, signal: closed.signal };
    const forward = (url = target) => fetch(url + path, init);
    const replaced = await intercept({ path, transactions, transaction: transactions[0], forward, reject });
    const answer = replaced ?? (await forward());
    const headers = [...answer.headers].filter(([name]) => /^(content-type|x-ratelimit-)/.test(name));
    response.writeHead(answer.status, Object.fromEntries(headers));
    for await (const chunk of answer.body) response.write(chunk);
    response.end();
  });
}

/** A proxy that fails all submissions while `isDown` is set. */
export async function outage(t, target) {
  const state = { isDown: true };
  const intercept = ({ transaction }) => (transaction && state.isDown ? problem(503, 'Unavailable') : undefined);
  return Object.assign(state, { url: await proxy(t, target, intercept) });
}

export function problem(status, title) {
  return Response.json({ title, status, detail: 'from the test' }, { status });
}
