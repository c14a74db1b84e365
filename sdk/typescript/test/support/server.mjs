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

/** `intercept` gets the path, the submitted transaction if any, and `forward`. It returns a `Response`, or nothing. */
export function proxy(t, target, intercept) {
  return serve(t, async (request, response) => {
    const { method, url: path } = request;
    const body = method === 'POST' ? await text(request) : undefined;
    const transaction = body && decodeTransaction(fromHex(JSON.parse(body).transaction));
    const lastId = request.headers['last-event-id'];
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    const init = { method, body, headers: lastId ? { 'last-event-id': lastId } : {}, signal: closed.signal };
    const forward = () => fetch(target + path, init);
    const answer = (await intercept({ path, transaction, forward })) ?? (await forward());
    response.writeHead(answer.status, { 'content-type': answer.headers.get('content-type') });
    for await (const chunk of answer.body) response.write(chunk);
    response.end();
  });
}

export function problem(status, title) {
  return Response.json({ title, status, detail: 'from the test' }, { status });
}
