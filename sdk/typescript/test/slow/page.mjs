// Runs in Chromium: funds a WebCrypto key, pays with it, and finds the payment in the event stream.

import { Address, Client, fromHex, memoText, secretKeySigner, Wallet } from '@bizra/sdk';

const { url, secretKey, to } = await (await fetch('/settings')).json();
const client = new Client(url);
const keys = await crypto.subtle.generateKey('Ed25519', false, ['sign', 'verify']);
const signer = {
  publicKey: new Uint8Array(await crypto.subtle.exportKey('raw', keys.publicKey)),
  sign: async (message) => new Uint8Array(await crypto.subtle.sign('Ed25519', keys.privateKey, message)),
};

const bank = await Wallet.open({ client, signer: secretKeySigner(fromHex(secretKey)) });
const { height } = await bank.pay({ to: new Address(signer.publicKey), amount: 100n });
const wallet = await Wallet.open({ client, signer });
const { id } = await wallet.pay({ to, amount: 42n, memo: 'from a page' });

export let result;
for await (const event of client.events({ after: `${height}:0`, types: ['Transferred'] })) {
  if (event.transactionId !== id) continue;
  result = memoText(event.memo);
  break;
}
