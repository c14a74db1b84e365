// Makes COUNT concurrent payments, and prints the number of each when it is applied. A Rust test kills and restarts it.
// Usage: BIZRA_TOKEN=... node payer.mjs URL KEY_FILE RECIPIENT COUNT JOURNAL_FILE

import { Client, Wallet } from '@bizra/sdk';
import { FileJournal, readKeyFile } from '@bizra/sdk/node';

const [url, keyFile, to, count, journalFile] = process.argv.slice(2);
const client = new Client(url, { token: process.env.BIZRA_TOKEN });
const wallet = await Wallet.open({ client, signer: await readKeyFile(keyFile), journal: new FileJournal(journalFile) });

async function pay(number) {
  await wallet.pay({ to, amount: BigInt(number), id: String(number), memo: String(number) });
  console.log(String(number));
}

await Promise.all(Array.from({ length: Number(count) }, (_, index) => pay(index + 1)));
