// How a signer chooses a transaction's format and its default fee, as docs/wire-format.md specifies.

import { COIN, type Action } from './actions.js';
import { Address } from './address.js';
import type { Chain } from './responses.js';

const FORMAT_2_VERSION = 5;
const FEE_CAP_VERSION = 8;
/** The number of entries that an asset or a key list counts as. */
const RECORD_UNITS = 8n;
const FEE_MAX = 2n ** 64n - 1n;
const CHECKPOINT_INTERVAL = 16n;

export type SigningRules = Pick<Chain, 'protocolVersion' | 'minimumFee' | 'entryPrice'>;

/** True if no vote can have changed the rules up to this height. Votes take effect only at checkpoints. */
export function rulesHoldAt(chain: Chain, height: bigint): boolean {
  return height / CHECKPOINT_INTERVAL <= chain.finalizedHeight / CHECKPOINT_INTERVAL;
}

/** Signers always use format 2 if the chain accepts it, because it names the genesis. */
export function hasFormat2(rules: SigningRules): boolean {
  return rules.protocolVersion >= FORMAT_2_VERSION;
}

/** Returns the fee to sign if the caller names none. As a cap, it suffices in every state of the ledger. */
export function defaultFee(rules: SigningRules, actions: readonly Action<Address | string>[]): bigint {
  const { protocolVersion, minimumFee, entryPrice } = rules;
  if (protocolVersion < FEE_CAP_VERSION) return minimumFee;

  let emptiedAccounts = 0n;
  let newEntries = 0n;
  for (const action of actions) {
    const entries = newEntriesMax(action);
    newEntries += entries;
    if (entries > 0n && action.kind === 'Pay' && action.asset === COIN) emptiedAccounts++;
  }

  const fee = (emptiedAccounts > minimumFee ? emptiedAccounts : minimumFee) + (entryPrice - 1n) * newEntries;
  return fee < FEE_MAX ? fee : FEE_MAX;
}

/** Returns the part of a signed fee that the sender's balance must cover for the transaction to be included. */
export function reservedFee({ protocolVersion, minimumFee }: SigningRules, signedFee: bigint): bigint {
  return protocolVersion >= FEE_CAP_VERSION && minimumFee < signedFee ? minimumFee : signedFee;
}

function newEntriesMax(action: Action<Address | string>): bigint {
  switch (action.kind) {
    case 'Pay':
      return action.amount === 0n || Address.parse(action.party).equals(action.recipient) ? 0n : 1n;
    case 'Mint':
    case 'Clawback':
    case 'SetHolder':
      return 1n;
    case 'CreateAsset':
      return RECORD_UNITS;
    case 'SetKeys':
      // The account may be new too.
      return RECORD_UNITS + 1n;
    default:
      return 0n;
  }
}
