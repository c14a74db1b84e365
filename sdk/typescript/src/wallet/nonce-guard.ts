// Detects nonces that the sender has used and the store does not know, which is how a lost payment shows.

import { describeUnknownNonces, FormatError, UnknownNonces } from '../errors.js';
import type { Account } from '../responses.js';
import { Conflict, type NonceIndex, type SenderRecord } from '../store/store.js';

/** The sender record is updated once this many nonces have been checked again. */
const CHECKPOINT_NONCES = 1_000n;
const NEW_RECORD: SenderRecord = { revision: 0, checked: 0n, accepted: 0n, conflict: undefined };

interface GuardOptions {
  /** In hex. */
  sender: string;
  declaresExclusive: boolean;
  warn: (message: string) => void;
}

/** The sender is exclusive if the store has its sender record, whichever wallet has inserted it. */
export class NonceGuard {
  #hasWarned = false;

  constructor(private readonly store: NonceIndex, private readonly options: GuardOptions) {}

  /** Returns nothing unless the sender is exclusive. A restore can remove the record, so it is read each time. */
  senderRecord(): Promise<SenderRecord | undefined> {
    const { sender, declaresExclusive } = this.options;
    return declaresExclusive ? this.#change((record) => record) : this.store.senderRecord(sender);
  }

  /** Throws `UnknownNonces`. `account` must be read first, because other wallets store before they send. */
  async check(record: SenderRecord, account: Account): Promise<void> {
    const { sender } = this.options;
    const { checked, conflict } = record;
    const used = usedNonces(account);
    const firstMissing = await this.store.firstUnknown(sender, checked);
    const first = conflict !== undefined && conflict < firstMissing ? conflict : firstMissing;

    const isUnknown = first < used || conflict !== undefined;
    if (isUnknown) throw new UnknownNonces(first, max(used - 1n, first), this.store.name);
    if (first < checked + CHECKPOINT_NONCES) return;
    await this.store.updateSenderRecord(sender, { ...record, checked: first });
  }

  /** Stands in for `check` if the sender is not exclusive. */
  async warnOnce(account: Account): Promise<void> {
    if (this.#hasWarned) return;

    const used = usedNonces(account);
    const first = await this.store.nextNonce(this.options.sender);
    if (first >= used) return;

    this.#hasWarned = true;
    this.options.warn(`${describeUnknownNonces(first, used - 1n)} Set \`exclusive\` to refuse new IDs in this case`);
  }

  /** Refuses new IDs until a person accepts that an unknown transaction has used a stored payment's nonce. */
  async noteConflict(nonce: bigint): Promise<void> {
    await this.#change((record) => {
      const isCovered = nonce < record.accepted || (record.conflict !== undefined && record.conflict <= nonce);
      return isCovered ? record : { ...record, conflict: nonce };
    });
  }

  /** Explains a parked payment, if a conflict can be the cause. */
  async conflictAt(nonce: bigint): Promise<UnknownNonces | undefined> {
    const { conflict } = (await this.store.senderRecord(this.options.sender)) ?? {};
    const canBeCause = conflict !== undefined && conflict <= nonce;
    return canBeCause ? new UnknownNonces(conflict, nonce, this.store.name) : undefined;
  }

  async accept(last: bigint, account: Account): Promise<void> {
    if (last >= usedNonces(account)) {
      throw new FormatError(`the sender has not used nonce ${last}; give the last nonce that the error names`);
    }

    await this.#change((record) => ({
      ...record,
      checked: max(record.checked, last + 1n),
      accepted: max(record.accepted, last + 1n),
      conflict: record.conflict !== undefined && record.conflict > last ? record.conflict : undefined,
    }));
  }

  /** Creates the record if needed, and repeats a change until the store holds it. */
  async #change(change: (record: SenderRecord) => SenderRecord): Promise<SenderRecord> {
    const { sender } = this.options;
    for (;;) {
      const record = await this.store.senderRecord(sender);
      const changed = change(record ?? NEW_RECORD);
      if (record && hasSameNonces(record, changed)) return record;

      try {
        if (record) await this.store.updateSenderRecord(sender, changed);
        else await this.store.insertSenderRecord(sender, changed);
      } catch (error) {
        if (!(error instanceof Conflict)) throw error;
      }
    }
  }
}

function hasSameNonces(left: SenderRecord, right: SenderRecord): boolean {
  return left.checked === right.checked && left.accepted === right.accepted && left.conflict === right.conflict;
}

function usedNonces({ nonce, nextNonce }: Account): bigint {
  return max(nonce, nextNonce);
}

function max(left: bigint, right: bigint): bigint {
  return left > right ? left : right;
}
