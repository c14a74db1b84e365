// Credits each deposit to the order that its memo names, exactly once.
// Usage: node shop.mjs URL SHOP_ADDRESS STATE_FILE

import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';

import { Address, Client, memoText } from '@bizra/sdk';

const [url, address, stateFile] = process.argv.slice(2);
const shop = Address.parse(address);
const client = new Client(url, { token: process.env.BIZRA_TOKEN });

const state = existsSync(stateFile) ? JSON.parse(readFileSync(stateFile, 'utf8')) : { totals: [] };
const totals = new Map(state.totals);

// The totals and the cursor change together, so a crash neither loses a deposit nor counts it twice.
function save(cursor) {
  writeFileSync(`${stateFile}.new`, JSON.stringify({ position: cursor, totals: [...totals] }), { flush: true });
  renameSync(`${stateFile}.new`, stateFile);
}

// Only an applied transfer has a `Transferred` event. `after` takes precedence over `from`.
const options = { from: '1:0', after: state.position, types: ['Transferred'], accounts: [shop], onProgress: save };
for await (const event of client.events(options)) {
  // The filter also matches the shop's own payments.
  if (!event.recipient.equals(shop)) {
    save(event.cursor);
    continue;
  }
  // Anyone can send any memo. Deposits without a readable one are credited to the order "".
  const order = memoText(event.memo) ?? '';
  totals.set(order, String(BigInt(totals.get(order) ?? 0) + event.amount));
  save(event.cursor);
  console.log(`order ${JSON.stringify(order)}: received ${event.amount}, total ${totals.get(order)}`);
}
