// The client uses the HTTP proxy that the environment names. These tests change the environment, so they run in turn.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { Client } from '@bizra/sdk';
import { getGlobalDispatcher, ProxyAgent, setGlobalDispatcher } from 'undici';

import { proxyFor } from '../dist/proxy.js';
import { openBank } from './support/accounts.mjs';
import { makeCertificates } from './support/certificates.mjs';
import { startDevnet } from './support/devnet.mjs';

const CREDENTIALS = `Basic ${btoa('clerk:p@ss')}`;

function setVariables(t, variables) {
  Object.assign(process.env, variables);
  t.after(() => Object.keys(variables).forEach((name) => delete process.env[name]));
}

/** Forwards all requests to `target`, and all tunnels to its port. With `tls`, it is a gateway. */
async function relay(t, target, tls) {
  const seen = [];
  const server = (tls ? https : http).createServer(tls ?? {}, (request, response) => {
    const { method, url, headers } = request;
    seen.push({ url, credentials: headers['proxy-authorization'] });
    if (!tls && headers['proxy-authorization'] !== CREDENTIALS) return response.writeHead(407).end();

    const forwarded = http.request(target + url.replace(target, ''), { method, headers }, (answer) => {
      pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => undefined);
    });
    pipeline(request, forwarded, () => undefined);
  });
  server.on('connect', ({ url, headers }, socket) => {
    seen.push({ url, credentials: headers['proxy-authorization'] });
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(new URL(target).port, '127.0.0.1'), socket, () => undefined);
    t.after(() => socket.destroy());
  });

  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return { host: `127.0.0.1:${server.address().port}`, seen };
}

// The timeout only ends a test that hangs.
test('behind a proxy', { timeout: 300_000 }, async (t) => {
  const devnet = await startDevnet();
  t.after(devnet.stop);
  const { url, root, newAccount } = await openBank(devnet);

  await t.test('payments and events go through HTTP_PROXY', async (t) => {
    const { open, to } = await newAccount();
    const { host, seen } = await relay(t, url);
    setVariables(t, { HTTP_PROXY: `http://clerk:p%40ss@${host}` });

    const wallet = await open();
    await wallet.pay({ to, amount: 5n });
    await wallet.close();
    const filter = { from: '1:0', types: ['Transferred'], accounts: [to], follow: false };
    const amounts = await Array.fromAsync(new Client(url).events(filter), ({ amount }) => amount);
    assert.deepEqual(amounts, [5n]);
    for (const route of ['transactions', 'events']) {
      assert.ok(seen.some((request) => request.url.startsWith(`${url}/v1/${route}`)), route);
    }

    seen.length = 0;
    setVariables(t, { NO_PROXY: '127.0.0.1' });
    await new Client(url).chain();
    assert.deepEqual(seen, []);
  });

  await t.test('HTTPS uses a tunnel, and still verifies the server', async (t) => {
    makeCertificates(root);
    const tls = { cert: readFileSync(join(root, 'server.crt')), key: readFileSync(join(root, 'server.key')) };
    const gateway = await relay(t, url, tls);
    const gatewayUrl = `https://${gateway.host}`;
    const tunnel = await relay(t, gatewayUrl);
    setVariables(t, { https_proxy: `clerk:p%40ss@${tunnel.host}` });

    // Node.js reads additional CAs only at its start.
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: join(root, 'ca.crt') };
    const program = `import { Client } from '@bizra/sdk'; await new Client('${gatewayUrl}').chain();`;
    const args = ['--input-type=module', '--eval', program];
    await promisify(execFile)(process.execPath, args, { env, cwd: import.meta.dirname });
    assert.deepEqual(tunnel.seen, [{ url: gateway.host, credentials: CREDENTIALS }]);
    assert.deepEqual(gateway.seen.map(({ credentials }) => credentials), [undefined]);

    await assert.rejects(new Client(gatewayUrl).chain({ retry: false }), /through the proxy.*certificate/);
  });

  await t.test('a refusal names the proxy without its password', async (t) => {
    const { host } = await relay(t, url);
    setVariables(t, { HTTP_PROXY: `http://clerk:secret@${host}` });
    const { message } = await new Client(url).chain({ retry: false }).catch((error) => error);
    assert.match(message, new RegExp(`through the proxy ${host}.*407`));
    assert.doesNotMatch(message, /secret/);
  });

  await t.test("the application's own proxy takes precedence", async (t) => {
    const own = await relay(t, url);
    const named = await relay(t, url);
    const original = getGlobalDispatcher();
    t.after(() => setGlobalDispatcher(original));
    setGlobalDispatcher(new ProxyAgent(`http://clerk:p%40ss@${own.host}`));
    setVariables(t, { HTTP_PROXY: named.host });

    await new Client(url).chain();
    assert.deepEqual([own.seen.length, named.seen.length], [1, 0]);
  });

  await t.test('an unusable proxy is an error, and is not bypassed', (t) => {
    for (const value of ['socks5://a:secret@proxy.example', 'http://a:secret@', 'http://a:secret/@b']) {
      setVariables(t, { HTTP_PROXY: value });
      assert.throws(() => new Client(url), { message: /^HTTP_PROXY must have the form(?!.*secret).*NO_PROXY/ });
    }
  });
});

test('NO_PROXY exempts domains, addresses and ranges', (t) => {
  setVariables(t, { HTTPS_PROXY: 'proxy.example:3128' });
  for (const [host, exempting, others] of [
    ['a.example', ['*', 'example', '.example', '*.example', 'x, A.example', 'a.example:443'], ['', 'ample', 'a']],
    ['a.example', [], ['a.example:80', 'b.a.example', '10.0.0.0/8', '.']],
    ['10.1.2.3', ['10.1.2.3', '10.1.2.3:443', '10.0.0.0/8'], ['10.1.2.30', '10.2.0.0/16', '10.0.0.0/33', '::/0']],
    ['[fd00::1]', ['fd00::1', '[fd00:0::1]', 'fd00::/8'], ['fd00::2', '0.0.0.0/0']],
  ]) {
    assert.equal(proxyFor(`http://${host}`), undefined);
    for (const value of [...exempting, ...others]) {
      setVariables(t, { NO_PROXY: value });
      assert.equal(proxyFor(`https://${host}`) === undefined, exempting.includes(value), value);
    }
  }
});
