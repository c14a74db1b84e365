// Installs the package outside the checkout, and uses it as the manual describes.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { newAddress, openBank } from '../support/accounts.mjs';
import { startDevnet } from '../support/devnet.mjs';
import { serve } from '../support/server.mjs';

const PACKAGE = join(import.meta.dirname, '../..');
const CHROMIUM_FLAGS = [
  '--headless',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  // The sandbox refuses root, and needs an AppArmor profile that an unpacked browser lacks.
  '--no-sandbox',
];

const run = promisify(execFile);

async function install(cwd) {
  await mkdir(cwd);
  await run('npm', ['pack', '--pack-destination', cwd], { cwd: PACKAGE });
  const [tarball] = await readdir(cwd);
  await writeFile(join(cwd, 'package.json'), '{}');
  await run('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', `./${tarball}`], { cwd });
}

/** Starts a program, and stops it when the test ends at the latest. */
async function start(t, command, args, options) {
  const child = spawn(command, args, options);
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const stop = (signal) => (child.kill(signal), closed);
  t.after(() => stop('SIGTERM'));
  return { child, closed, stop };
}

// The timeout only ends a test that hangs.
test('the installed package', { timeout: 600_000 }, async (t) => {
  const devnet = await startDevnet();
  t.after(devnet.stop);
  const { url, root, keyFile, client, bank } = await openBank(devnet);
  const cwd = join(root, 'project');
  await install(cwd);

  await t.test('runs the quick start', async () => {
    const manual = await readFile(join(PACKAGE, '../../docs/sdk-typescript.md'), 'utf8');
    const [, code] = /## Quick start.*?```js\n(.*?)\n```/s.exec(manual);
    assert.ok(code.split('\n').length <= 10);
    await writeFile(join(cwd, 'pay.mjs'), code);
    assert.match((await run(process.execPath, ['pay.mjs', url, keyFile], { cwd })).stdout, /^applied at height \d+/);
    assert.equal((await client.account(/bizra1\w+/.exec(code)[0])).balance, 250n);
  });

  await t.test('names a missing PostgreSQL driver, and needs no driver for SQLite', async (t) => {
    await copyFile(join(PACKAGE, 'test/worker.mjs'), join(cwd, 'worker.mjs'));
    const worker = (store) => start(t, process.execPath, ['worker.mjs', url, keyFile, store, '/dev/null'], { cwd });
    const { child: lacking, stop } = await worker(`postgres:///unused?host=${cwd}`);
    assert.match(String(await once(lacking.stderr, 'data')), /npm install pg/);
    await stop('SIGTERM');
    const { child } = await worker('payments.db');
    child.stdin.end(`a ${newAddress()} 5\n`);
    assert.match(await text(child.stdout), /^a Applied/);
  });

  await t.test('runs the shop, which counts each deposit once across a crash', async (t) => {
    await copyFile(join(PACKAGE, '../../examples/shop/shop.mjs'), join(cwd, 'shop.mjs'));
    const to = newAddress();
    async function firstLine() {
      const args = ['shop.mjs', url, String(to), 'shop.json'];
      const { child, stop } = await start(t, process.execPath, args, { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
      for await (const line of createInterface(child.stdout)) return stop('SIGKILL').then(() => line);
    }
    await bank.pay({ to, amount: 5n, memo: 'order-1' });
    assert.equal(await firstLine(), 'order "order-1": received 5, total 5');
    await bank.pay({ to: newAddress(), amount: 100n, memo: 'order-1' });
    await bank.pay({ to, amount: 7n, memo: 'order-1' });
    assert.equal(await firstLine(), 'order "order-1": received 7, total 12');
  });

  await t.test('pays from a page in Chromium', async (t) => {
    for (const name of ['page.html', 'page.mjs']) await copyFile(new URL(name, import.meta.url), join(cwd, name));
    const settings = { url, to: newAddress(), secretKey: (await readFile(keyFile, 'utf8')).trim() };
    const reported = Promise.withResolvers();
    const site = await serve(t, async (request, response) => {
      const { pathname } = new URL(request.url, 'http://127.0.0.1');
      if (pathname === '/result') return reported.resolve(await text(request));
      if (pathname === '/settings') return response.end(JSON.stringify(settings));
      const file = await readFile(join(cwd, pathname));
      response.setHeader('content-type', pathname.endsWith('.html') ? 'text/html' : 'text/javascript').end(file);
    });
    const args = [...CHROMIUM_FLAGS, `--user-data-dir=${join(root, 'chromium')}`, `${site}/page.html`];
    const { child, closed } = await start(t, 'chromium', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const log = text(child.stderr);
    assert.equal(await Promise.race([reported.promise, closed.then(() => log)]), 'from a page');
    assert.equal((await client.account(settings.to)).balance, 42n);
  });
});
