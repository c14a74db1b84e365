// Runs the programs of the test folder as processes, which are killed when their test ends.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

/** The arguments go to Node.js. `lines` grows with the output, and `exited` gives the exit code. */
export function run(t, ...args) {
  const child = spawn(process.execPath, args.map(String), { cwd: join(import.meta.dirname, '..') });
  t.after(() => child.kill('SIGKILL'));
  const lines = [];
  createInterface(child.stdout).on('line', (line) => lines.push(line));
  createInterface(child.stderr).on('line', (line) => t.diagnostic(line));
  return { child, lines, exited: once(child, 'close').then(([code]) => code) };
}
