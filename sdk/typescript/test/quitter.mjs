// Gives up on a payment that the node does not take, and must then exit although its wallet is open.
// Usage: node quitter.mjs URL KEY_FILE STORE RECIPIENT

import { Client, Wallet } from '@bizra/sdk';
import { openStore, readKeyFile } from '@bizra/sdk/node';

import { abandon } from './support/accounts.mjs';

const [url, keyFile, location, to] = process.argv.slice(2);
const signer = await readKeyFile(keyFile);
const wallet = await Wallet.open({ client: new Client(url), signer, store: openStore(location) });
await abandon({}, wallet, { to, amount: 5n, id: 'abandoned' });
