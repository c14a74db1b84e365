// What a payment does, regardless of its nonce, fee and signatures.

import { writeAction } from '../action-codec.js';
import { COIN, type Action } from '../actions.js';
import type { Address } from '../address.js';
import { concat, equal } from '../bytes.js';
import { FormatError } from '../errors.js';
import { reservedFee, type SigningRules } from '../signing-rules.js';
import { decodeVersion, type Version } from '../store/store.js';
import type { Transaction, UnsignedTransaction } from '../transaction.js';

export interface Order {
  readonly actions: readonly Action[];
  readonly memo: Uint8Array;
}

type Pay = Extract<Action, { kind: 'Pay' }>;

export function orderOf(transaction: Transaction | UnsignedTransaction): Order {
  if (transaction.kind === 'Atomic') return { actions: transaction.actions, memo: transaction.memo };
  if (transaction.kind !== 'Transfer') throw new FormatError('this SDK cannot sign a validator operation');
  const { sender, recipient, amount, memo } = transaction;
  return { actions: [{ kind: 'Pay', party: sender, asset: COIN, recipient, amount }], memo };
}

export function cancellationBy(sender: Address): Order {
  const action = { kind: 'Pay', party: sender, asset: COIN, recipient: sender, amount: 0n } as const;
  return { actions: [action], memo: new Uint8Array() };
}

export function isSameOrder(order: Order, version: Version): boolean {
  const transaction = decodeVersion(version);
  if ('body' in transaction) return false;
  const encode = ({ actions }: Order) => concat(...actions.flatMap((one) => [one.party.bytes, writeAction(one, 0)]));
  return equal(order.memo, transaction.memo) && equal(encode(order), encode(orderOf(transaction)));
}

/** Returns the order's only action if that is a payment by `party`. */
export function singlePayment({ actions }: Order, party: Address): Pay | undefined {
  const [action] = actions;
  return actions.length === 1 && action?.kind === 'Pay' && action.party.equals(party) ? action : undefined;
}

/** Returns how much of the sender's coin the order is known to use. `signedFee` is undefined for the default. */
export function costOf(order: Order, sender: Address, rules: SigningRules, signedFee: bigint | undefined): bigint {
  const fee = reservedFee(rules, signedFee ?? rules.minimumFee);
  const payment = singlePayment(order, sender);
  return payment?.asset === COIN && !payment.recipient.equals(sender) ? fee + payment.amount : fee;
}
