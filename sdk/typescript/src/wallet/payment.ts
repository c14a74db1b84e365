// A payment, and the transactions that were signed for it.

import { equal } from '../bytes.js';
import type { NotApplied } from '../errors.js';
import type { Receipt } from '../responses.js';
import type { Transaction, TransferBody } from '../transaction.js';

export interface PaymentBody extends TransferBody {
  readonly asset: number;
}

/** A transfer, or an atomic transaction whose only action is a payment by its sender. */
export type SignedPayment = Transaction & PaymentBody;

export interface Version {
  readonly transaction: SignedPayment;
  /** On a cancellation, the reason for which the payment was rejected. */
  readonly cancels?: string | undefined;
}

export class Payment {
  /** The latest version that pays the recipient. */
  transfer: SignedPayment;
  /** The latest cancellation. */
  cancellation: Version | undefined;
  /** Every version with the current nonce, oldest first. At most one of them can execute. */
  versions: Version[];
  /** The fee that the caller chose. Otherwise, each version pays the chain's minimum. */
  fee: bigint | undefined;
  /** The final outcome, once it is known. */
  outcome: Receipt | NotApplied | undefined;

  constructor(readonly id: string, transfer: SignedPayment) {
    this.transfer = transfer;
    this.versions = [{ transaction: transfer }];
  }

  get nonce(): bigint {
    return this.transfer.nonce;
  }

  matches({ asset, recipient, amount, memo }: PaymentBody): boolean {
    const { transfer } = this;
    const isSameValue = transfer.asset === asset && transfer.amount === amount;
    return isSameValue && transfer.recipient.equals(recipient) && equal(transfer.memo, memo);
  }

  add(version: Version): void {
    const { transaction, cancels } = version;
    if (cancels !== undefined) {
      this.cancellation = version;
    } else {
      // The earlier versions then either lost their nonce, or were never sent because the journal reported a failure.
      if (transaction.nonce !== this.nonce || !this.matches(transaction)) {
        this.versions = [];
        this.cancellation = undefined;
      }
      this.transfer = transaction;
    }
    this.versions.push(version);
  }
}
