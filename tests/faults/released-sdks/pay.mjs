// Pays one base unit at a time until the file `stop` exists, and prints each payment's height.
import { existsSync } from 'node:fs';

import { Client, Wallet } from '@bizra/sdk';
import { openStore, readKeyFile } from '@bizra/sdk/node';

const [url, keyFile, to] = process.argv.slice(2);
const signer = await readKeyFile(keyFile);
const wallet = await Wallet.open({ client: new Client(url), signer, store: openStore(`${keyFile}.db`), exclusive: true });

for (let number = 0; !existsSync('stop'); number++) {
  const receipt = await wallet.pay({ to, amount: 1n, id: `order-${number}` });
  console.log(receipt.height);
}
await wallet.close();
