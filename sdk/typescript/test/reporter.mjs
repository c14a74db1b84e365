// Prints a report in the JSON of `bizra-node`, for tests/services/projections. After the first page, it reads all its input.
// Usage: node reporter.mjs URL, followed by the arguments of `statement`, `holdings`, `holders` or `changes`

import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';

import { Address, Client, toHex } from '@bizra/sdk';

async function encode(value, name = '') {
  if (typeof value === 'bigint') return /amount|balance/i.test(name) ? String(value) : Number(value);
  if (typeof value !== 'object') return value;
  if (value instanceof Address) return value.hex;
  if (value instanceof Uint8Array) return toHex(value) || undefined;
  if (Array.isArray(value) || Symbol.asyncIterator in value) return Array.fromAsync(value, (row) => encode(row));
  const fields = { ...value, ...value.unit, unit: undefined };
  for (const key of Object.keys(fields)) fields[key] = await encode(fields[key], key);
  return fields;
}

/** A generator requests nothing until its first row is read. */
async function started(rows) {
  const first = await rows.next();
  return (async function* () {
    if (!first.done) yield first.value;
    yield* rows;
  })();
}

const names = ['account', 'asset', 'from', 'to', 'from-height', 'to-height'];
const options = Object.fromEntries(names.map((name) => [name, { type: 'string' }]));
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [url, kind, subject] = positionals;
const [client, asset] = [new Client(url), Number(values.asset ?? 0)];
const [from, to] = ['from', 'to'].map((side) => {
  const height = values[`${side}-height`];
  return height ? BigInt(height) : values[side] && new Date(values[side]);
});

const reports = {
  async statement() {
    const statement = await client.statement(subject, asset, { from, to });
    // An abandoned loop does not affect the next one.
    await statement.movements[Symbol.asyncIterator]().next();
    return { address: Address.parse(subject), ...statement };
  },
  holdings: () => ({ holdings: client.holdings(subject) }),
  holders: async () => ({ holders: await started(client.holders(Number(subject))) }),
  changes: () => client.changes(values.account ?? asset),
};
const report = await reports[kind]();
console.log();
await text(process.stdin);
console.log(JSON.stringify(await encode(report)));
