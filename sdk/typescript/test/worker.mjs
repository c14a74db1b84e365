// One replica of a payout service. Each input line `ID RECIPIENT AMOUNT` starts a payment, whose outcome is printed.
// Usage: node worker.mjs URL KEY_FILE STORE TOKEN_FILE

import { Console } from 'node:console';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';

import { Client, NotApplied, Wallet } from '@bizra/sdk';
import { openStore, readKeyFile } from '@bizra/sdk/node';

const [url, keyFile, location, tokenFile] = process.argv.slice(2);
const client = new Client(url, { token: () => readFile(tokenFile, 'utf8') });
const logger = new Console(process.stderr);

async function repeat(attempt, report) {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (error instanceof NotApplied) return error;
      report?.(error.message);
      await setTimeout(500);
    }
  }
}

const signer = await readKeyFile(keyFile);
const wallet = await repeat(() => Wallet.open({ client, signer, store: openStore(location), logger }), logger.warn);

async function pay(id, to, amount) {
  const result = await repeat(() => wallet.pay({ to, amount, id, memo: id }));
  const text = result instanceof NotApplied ? `NotApplied ${result.reason}` : `Applied ${result.id} ${result.height}`;
  process.stdout.write(`${id} ${text}\n`);
}

const payments = [];
for await (const line of createInterface(process.stdin)) {
  const [id, to, amount] = line.split(' ');
  if (id) payments.push(pay(id, to, BigInt(amount)));
}
await Promise.all(payments);
await wallet.close();
