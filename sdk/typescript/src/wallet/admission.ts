// Decides which new requests the sender can afford, and from which nonce they are signed.

import { COIN } from '../actions.js';
import type { Address } from '../address.js';
import { cached } from '../cache.js';
import { CannotSend } from '../errors.js';
import type { Account } from '../responses.js';
import { hasReason, isTransient } from '../retry.js';
import { reservedFee, rulesHoldAt } from '../signing-rules.js';
import type { Position, SenderRecord } from '../store/store.js';
import type { Context } from './context.js';
import { among, type Draft, type Party } from './keyring.js';
import { costOf, singlePayment } from './order.js';
import type { Refusal } from './request.js';

export const CANNOT_SEND = 'CannotSend';
const ACCOUNT_MAX_AGE_MS = 1_000;
const CHAIN_MAX_AGE_MS = 10_000;

export interface Plan {
  nonce: bigint;
  refusals: Map<Draft, Refusal>;
}

export function nextNonce(position: Position, account: Account): bigint {
  return position.nextNonce > account.nextNonce ? position.nextNonce : account.nextNonce;
}

/** This refusal is never stored. */
function cannotSend(sender: Address, finding: string): Refusal {
  const remedy = 'fund it, use a sponsor, or name the account if its key was rotated';
  return { reason: CANNOT_SEND, detail: `the sender ${String(sender)} ${finding}; ${remedy}` };
}

export class Admission {
  #readAt = -Infinity;
  #triedAt = -Infinity;
  /** Set while the sender is exclusive. */
  #senderRecord: SenderRecord | undefined;

  /** `account` is the sender's, as last read. */
  constructor(private readonly context: Context, private account: Account) {}

  /** Throws `UnknownNonces` if the store may have lost payments. It must follow the look-up of the new IDs. */
  async checkNonces(): Promise<void> {
    const { node, nonceGuard } = this.context;
    this.#senderRecord = await nonceGuard?.senderRecord();
    if (!this.#senderRecord) return;

    await node.readChain(performance.now() - CHAIN_MAX_AGE_MS);
    await this.#readAccount();
  }

  /** A refusal is final, so it rests on reads made after `calledAt`. Throws `CannotSend` for an unknown sender. */
  async plan(drafts: readonly Draft[], calledAt: number): Promise<Plan> {
    const { node, nonceGuard } = this.context;
    let position = await this.#position();

    const isRecent = position.hasOpen && performance.now() - this.#triedAt < ACCOUNT_MAX_AGE_MS;
    if (this.#readAt < calledAt && !isRecent) {
      try {
        await node.readChain(performance.now() - CHAIN_MAX_AGE_MS);
        position = await this.#refresh();
      } catch (error) {
        if (!position.hasOpen || !isTransient(error)) throw error;
      } finally {
        this.#triedAt = performance.now();
      }
    }

    if (!position.hasOpen) await this.#checkSender();

    const idleCheck = new IdleCheck(this.context);
    let refusals = await this.#refusals(drafts, position, idleCheck);
    if (refusals.size > 0) {
      if (node.chain.minimumFee > 0n) await node.readChain(calledAt);
      if (this.#readAt < calledAt) position = await this.#refresh();
      refusals = await this.#refusals(drafts, position, idleCheck);
    }

    if (!this.#senderRecord) await nonceGuard?.warnOnce(this.account);
    return { nonce: nextNonce(position, this.account), refusals };
  }

  async #checkSender(): Promise<void> {
    const { node, keyring } = this.context;
    const { address, balance, nonce } = this.account;
    const isUnused = balance === 0n && nonce === 0n && keyring.sender.usesOriginalKey;
    if (isUnused && !(await node.ownsValidator(keyring.sender.hex))) {
      throw new CannotSend(cannotSend(address, 'has never held the coin').detail);
    }
  }

  #position(): Promise<Position> {
    return this.context.store.position(this.context.keyring.sender.hex, this.account.nonce);
  }

  async #refresh(): Promise<Position> {
    await this.#readAccount();
    return this.#position();
  }

  async #readAccount(): Promise<void> {
    const { node, keyring, nonceGuard } = this.context;
    const account = await node.account(keyring.sender.hex);
    if (!rulesHoldAt(node.chain, account.height)) await node.readChain();

    // New nonces follow this read, so it must not hide a lost payment.
    if (this.#senderRecord) await nonceGuard?.check(this.#senderRecord, account);
    this.account = account;
    this.#readAt = performance.now();
  }

  async #refusals(drafts: readonly Draft[], position: Position, idleCheck: IdleCheck): Promise<Map<Draft, Refusal>> {
    const { address, balance } = this.account;
    const { chain } = this.context.node;
    const { minimumFee } = chain;

    const refusals = new Map<Draft, Refusal>();
    let remaining = balance > position.cost ? balance - position.cost : 0n;
    let isIdle = !position.hasOpen;
    for (const draft of drafts) {
      const { order, fee = minimumFee } = draft;
      const cost = costOf(order, address, chain, fee);
      const reserved = reservedFee(chain, fee);

      let refusal: Refusal | undefined;
      if (reserved > remaining) {
        const finding = `has ${remaining} base units of the coin available, but the fee is ${reserved}`;
        refusal = cannotSend(address, finding);
      } else if (cost > remaining) {
        const detail = `it needs ${cost} base units of the coin, but ${String(address)} has ${remaining} left`;
        refusal = { reason: 'InsufficientBalance', detail: `${detail}; fund it, and use a new ID` };
      } else if (fee < minimumFee) {
        refusal = { reason: 'FeeTooLow', detail: `its fee of ${fee} is below the chain's minimum of ${minimumFee}` };
      } else if (isIdle) {
        refusal = await idleCheck.refusal(draft);
      }

      if (refusal) {
        refusals.set(draft, refusal);
      } else {
        remaining -= cost;
        isIdle = false;
      }
    }
    return refusals;
  }
}

/** Checks what an open payment could change: the account's keys and holdings. Each is read once. */
class IdleCheck {
  readonly #keysOf = cached(({ hex }: Party) => this.context.node.keys(hex));
  readonly #holdingOf = cached((asset: number) => this.context.node.holding(asset, this.context.keyring.account.hex));

  constructor(private readonly context: Context) {}

  async refusal({ order, signers }: Draft): Promise<Refusal | undefined> {
    const { account } = this.context.keyring;
    const payment = singlePayment(order, account.address);
    if (!payment || (payment.asset === COIN && account.usesOriginalKey)) return undefined;

    const { keys, threshold } = await this.#keysOf(account);
    if (among(signers, keys).length < threshold) {
      return { reason: 'Unauthorized', detail: `it needs ${threshold} of the keys of ${String(account.address)}` };
    }

    return payment.asset === COIN ? undefined : this.#holdingRefusal(payment.asset, payment.amount);
  }

  async #holdingRefusal(asset: number, amount: bigint): Promise<Refusal | undefined> {
    try {
      const { balance } = await this.#holdingOf(asset);
      if (balance >= amount) return undefined;

      const payer = String(this.context.keyring.account.address);
      const detail = `it needs ${amount} base units of asset ${asset}, but ${payer} has ${balance}`;
      return { reason: 'InsufficientBalance', detail };
    } catch (error) {
      if (!hasReason(error, 'NotFound')) throw error;
      return { reason: 'UnknownAsset', detail: `no asset has the number ${asset}` };
    }
  }
}
