// The arguments of `Wallet.pay` and `Wallet.execute`, and their validation.

import { checkAsset, COIN, type Action } from '../actions.js';
import { Address } from '../address.js';
import { checkU64 } from '../bytes.js';
import { cached } from '../cache.js';
import { isUsableKey } from '../ed25519.js';
import { DecodeError, FormatError, messageOf } from '../errors.js';
import type { Chain } from '../responses.js';
import type { Signer } from '../signer.js';
import { memoBytes, prepareAtomic, type Memo } from '../transaction.js';
import type { Draft, Keyring } from './keyring.js';
import { orderOf } from './order.js';

export interface RequestTerms {
  memo?: Memo;
  /** The highest fee to pay. The default is the minimum, plus what new entries could cost above a price of 1. */
  fee?: bigint;
  /** Your name for the payment, such as an order number. The wallet makes at most one payment for each `id`. */
  id?: string;
  /** Ends the wait with `OutcomeUnknown`. It does not cancel the payment. */
  signal?: AbortSignal;
}

export interface PaymentRequest extends RequestTerms {
  to: Address | string;
  /** In base units. */
  amount: bigint;
  /** The number of an issued asset. The default is the coin. */
  asset?: number;
}

export interface ExecuteRequest extends RequestTerms {
  /** 1 to 16 actions, which take effect together or not at all. */
  actions: readonly Action<Address | string>[];
  /** The signers of the other parties, and of the keys that `SetKeys` adds. */
  coSigners?: readonly Signer[];
}

/** The outcome of a request for which nothing is signed. */
export interface Refusal {
  readonly reason: string;
  readonly detail: string;
}

class InvalidRecipient extends FormatError {}

const readRecipient = cached((text: string) => {
  try {
    const recipient = Address.parse(text);
    if (isUsableKey(recipient.bytes)) return recipient;
  } catch (error) {
    throw new InvalidRecipient(messageOf(error));
  }
  throw new InvalidRecipient('the recipient is not a usable Ed25519 public key');
});

function checkRecipient(to: Address | string): Address {
  return readRecipient(typeof to === 'string' ? to : Address.parse(to).hex);
}

export function readPayment(request: PaymentRequest, keyring: Keyring): Draft | Refusal {
  const { to, amount, asset = COIN, memo, fee } = request;
  return orRefusal(() => {
    const party = keyring.account.address;
    const recipient = checkRecipient(to);
    const actions: Action[] = [
      { kind: 'Pay', party, asset: checkAsset(asset), recipient, amount: checkU64(amount, 'amount') },
    ];
    if (fee !== undefined) checkU64(fee, 'fee');
    return { order: { actions, memo: memoBytes(memo) }, signers: keyring.signersFor(actions), fee };
  });
}

export function readActions(request: ExecuteRequest, keyring: Keyring, chain: Chain): Draft | Refusal {
  const { actions, coSigners, memo, fee } = request;
  return orRefusal(() => {
    for (const action of actions) if ('recipient' in action) checkRecipient(action.recipient);
    const signers = keyring.signersFor(actions, coSigners);
    const keys = signers.map(({ publicKey }) => new Address(publicKey));

    // Encoding and decoding checks every rule, and copies the caller's objects.
    const terms = { ...chain, sender: keyring.sender.address, nonce: 0n, fee: fee ?? 0n, expiryHeight: 1n };
    return { order: orderOf(prepareAtomic({ ...terms, signers: keys, actions, memo })), signers, fee };
  });
}

/**
 * A mistyped recipient, or a request that breaks a rule of the ledger, is a refusal, which is final for its ID. A value
 * that does not fit its type is a fault of the program. It is thrown, so that the corrected program can use the ID.
 */
function orRefusal(read: () => Draft): Draft | Refusal {
  try {
    return read();
  } catch (error) {
    if (error instanceof InvalidRecipient) return { reason: 'InvalidRecipient', detail: error.message };
    if (error instanceof DecodeError) return { reason: 'InvalidArgument', detail: error.message };
    throw error;
  }
}
