// Starts a devnet of one validator from $BIZRA_NODE_BINARY.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const OPTIONS = '--validators 1 --accounts 1 --epoch-blocks 32 --stop-on-stdin-close'.split(' ');
const START_ATTEMPTS = 5;

/** With `archive`, the devnet continues that recorded chain, whose genesis takes precedence over the options. */
export async function startDevnet({ archive } = {}) {
  const binary = process.env.BIZRA_NODE_BINARY;
  assert.ok(binary, 'set BIZRA_NODE_BINARY to the path of bizra-node');
  // A devnet needs consecutive ports, which cannot be reserved. If one is taken, it exits and another range is tried.
  for (let attempt = 0; attempt < START_ATTEMPTS; attempt++) {
    const devnet = await tryStart(binary, 10 * randomInt(1000, 2600), archive);
    if (devnet) return devnet;
  }
  throw new Error('the devnet did not start; see its output above');
}

async function tryStart(binary, port, archive) {
  const root = await mkdtemp(join(tmpdir(), 'bizra-sdk-'));
  const dir = join(root, 'devnet');
  if (archive) {
    await mkdir(dir);
    execFileSync('tar', ['-xzf', archive, '-C', dir]);
  }
  const args = ['devnet', '--dir', dir, '--base-port', String(port), ...OPTIONS];
  const child = spawn(binary, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  const stop = async () => {
    child.stdin.destroy();
    await exited;
    await rm(root, { recursive: true });
  };
  for await (const line of createInterface(child.stdout)) {
    if (!line.includes('are ready')) continue;
    child.stdout.resume();
    const files = { keyFile: join(dir, 'account.key'), genesisFile: join(dir, 'genesis.json') };
    return { url: `http://127.0.0.1:${port + 2}`, root, dir, ...files, stop };
  }
  await stop();
}
