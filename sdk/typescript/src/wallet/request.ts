// The arguments of `Wallet.pay`, and their validation.

import { checkAsset, COIN } from '../actions.js';
import { Address } from '../address.js';
import { checkU64 } from '../bytes.js';
import { isUsableKey } from '../ed25519.js';
import { FormatError, messageOf, NotApplied } from '../errors.js';
import { memoBytes, type Memo } from '../transaction.js';
import type { PaymentBody } from './payment.js';

export interface PaymentRequest {
  to: Address | string;
  /** In base units. */
  amount: bigint;
  /** The number of an issued asset. The default is the coin. */
  asset?: number;
  memo?: Memo;
  /** The default is the chain's minimum. */
  fee?: bigint;
  /** Your name for the payment, such as an order number. The wallet makes at most one payment for each `id`. */
  id?: string;
  /** Ends the wait with `OutcomeUnknown`. It does not cancel the payment. */
  signal?: AbortSignal;
}

export interface Order extends PaymentBody {
  readonly fee: bigint | undefined;
}

/** Returns a validated copy of the request, or the error to throw if its `id` turns out to be new. */
export function readOrder({ to, amount, asset = COIN, memo, fee }: PaymentRequest): Order | NotApplied {
  let reason = 'InvalidRecipient';
  try {
    const recipient = Address.parse(to);
    if (!isUsableKey(recipient.bytes)) throw new FormatError('the recipient is not a usable Ed25519 public key');
    reason = 'InvalidArgument';
    if (fee !== undefined) checkU64(fee, 'fee');
    return { recipient, asset: checkAsset(asset), amount: checkU64(amount, 'amount'), memo: memoBytes(memo), fee };
  } catch (cause) {
    return new NotApplied(reason, messageOf(cause), { cause });
  }
}
