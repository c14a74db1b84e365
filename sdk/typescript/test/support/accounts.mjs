// Gives each test an account of its own, so that tests can share a devnet and run concurrently.

import { randomBytes } from 'node:crypto';

import { Address, Client, secretKeySigner, Wallet } from '@bizra/sdk';
import { readKeyFile } from '@bizra/sdk/node';

export const newAddress = () => new Address(secretKeySigner(randomBytes(32)).publicKey);

export function memoryJournal() {
  const entries = [];
  return { entries, load: async () => entries, append: async (entry) => void entries.push(entry) };
}

export async function openBank(devnet) {
  const client = new Client(devnet.url);
  const bank = await Wallet.open({ client, signer: await readKeyFile(devnet.keyFile) });
  async function newAccount(amount = 1000n) {
    const signer = secretKeySigner(randomBytes(32));
    const [address, to, journal] = [new Address(signer.publicKey), newAddress(), memoryJournal()];
    await bank.pay({ to: address, amount });
    const open = (url = devnet.url, options) => Wallet.open({ client: new Client(url), signer, journal, ...options });
    return { signer, address, to, journal, open, received: async () => (await client.account(to)).balance };
  }
  return { ...devnet, client, bank, newAccount };
}
