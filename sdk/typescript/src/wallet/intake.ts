// The intake loop: finds or inserts the record of each call, in groups.

import { abortable, sleep } from '../abort.js';
import { Address } from '../address.js';
import { BizraError, CannotSend, messageOf, OutcomeUnknown, PaymentConflict, UnknownNonces } from '../errors.js';
import { Backoff, mayRecover, readBudget } from '../retry.js';
import { blankRecord, Conflict, isCanceled, isParked, isSigned, lookUp, PAGE_SIZE, reopened } from '../store/store.js';
import type { PaymentRecord, SignedRecord } from '../store/store.js';
import { mapConcurrently } from '../tasks.js';
import { CANNOT_SEND, type Admission, type Plan } from './admission.js';
import type { Call, Intent } from './calls.js';
import type { Context } from './context.js';
import type { Draft } from './keyring.js';
import { costOf, isSameOrder } from './order.js';
import type { Refusal } from './request.js';
import { Resigner } from './resigner.js';

const CONFLICT_PAUSE_MAX_MS = 50;
const CANCELED = { reason: 'Canceled', detail: 'its ID was canceled before its use' };

export class Intake {
  readonly #queue: Call[] = [];
  #running: Promise<void> | undefined;
  /** How many requests to sign for one insert. */
  #limit = PAGE_SIZE;
  #hasTime = readBudget();

  /** `wake` tells delivery that it has work. */
  constructor(
    private readonly context: Context,
    private readonly admission: Admission,
    private readonly wake: () => void,
  ) {}

  add(call: Call): void {
    this.#queue.push(call);
    this.#running ??= this.#run();
  }

  async stopped(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    this.#hasTime = readBudget();
    do {
      // The calls of one turn of the event loop form a group.
      await sleep(0);
      await this.#take(this.#queue.splice(0, PAGE_SIZE));
    } while (this.#queue.length > 0);
    this.#running = undefined;

    // A held wallet's delivery waits for the last call of a group, which may have ended here.
    if (this.context.calls.isHeld) this.wake();
  }

  async #take(group: Call[]): Promise<void> {
    const { calls, closed, logger } = this.context;
    const calledAt = performance.now();
    const backoff = new Backoff();
    const remaining = () => group.filter(({ isOver, nonce }) => !isOver && nonce === undefined);

    while (remaining().length > 0) {
      try {
        const fresh = await this.#findNew(remaining());
        if (fresh.length > 0) await this.#admit(fresh, calledAt);
        this.#hasTime = readBudget();
      } catch (error) {
        if (closed.aborted) return;
        if (error instanceof Conflict) {
          await sleep(Math.random() * CONFLICT_PAUSE_MAX_MS);
          continue;
        }

        logger.warn(`cannot accept payments: ${messageOf(error)}`);
        if (mayRecover(error) && this.#hasTime()) await backoff.pause(undefined, closed).catch(() => undefined);
        else calls.fail(remaining(), error);
      }
    }
  }

  /** Handles the calls whose ID is known, and returns the first call for each other ID. */
  async #findNew(group: Call[]): Promise<Call[]> {
    const { store, keyring, calls } = this.context;
    const records = await lookUp(store, keyring.account.hex, group.map(({ id }) => id));

    const fresh = new Map<string, Call>();
    const changes = new Map<string, PaymentRecord>();
    for (const call of group) {
      const record = records.get(call.id);
      if (fresh.has(call.id) || changes.has(call.id)) continue;
      if (record) {
        const changed = await this.#answerKnownCall(call, record).catch((error: unknown) => call.end(error as Error));
        if (changed) changes.set(call.id, changed);
      } else if (call.intent === 'wait') {
        calls.fail([call], new BizraError('the store has no payment with this ID'));
      } else {
        fresh.set(call.id, call);
      }
    }

    if (changes.size > 0) await store.update([...changes.values()]).finally(this.wake);
    return [...fresh.values()];
  }

  /** Passes the call on, or returns a change that the store must hold first. */
  async #answerKnownCall(call: Call, record: PaymentRecord): Promise<SignedRecord | undefined> {
    if (statesOtherRequest(call, record)) throw new PaymentConflict(call.id);

    if (!record.outcome && isSigned(record)) {
      if (record.sender !== this.context.keyring.sender.hex) {
        const sender = String(Address.parse(record.sender));
        throw new OutcomeUnknown(call.id, new BizraError(`only a wallet that sends from ${sender} can deliver it`));
      }

      const change = this.#reopenOrCancel(call, record);
      if (change) return change;
    }

    this.#pass(call, record);
    return undefined;
  }

  /** Opens a parked record, or adds the requested cancellation. Returns nothing if the record needs neither. */
  #reopenOrCancel(call: Call, record: SignedRecord): SignedRecord | Promise<SignedRecord> | undefined {
    if (isParked(record)) return reopened(record);

    const mustCancel = call.intent === 'cancel' && !isCanceled(record);
    if (!mustCancel) return undefined;

    const canceled = new Resigner(this.context).cancel(record, CANCELED.reason);
    return abortable(canceled, call.signal).catch((error: unknown) => {
      throw new OutcomeUnknown(call.id, error);
    });
  }

  #pass(call: Call, record: PaymentRecord): void {
    call.nonce = record.nonce;
    if (record.outcome) {
      call.end(record);
      return;
    }

    if (call.intent !== 'cancel') this.context.calls.isHeld = false;
    this.wake();
  }

  /** Stores the new IDs. If the store may have lost them, not even a refusal or a cancellation would be true. */
  async #admit(fresh: Call[], calledAt: number): Promise<void> {
    try {
      await this.admission.checkNonces();
      await this.#insert(fresh, calledAt);
    } catch (error) {
      if (!(error instanceof UnknownNonces || error instanceof CannotSend)) throw error;
      this.context.calls.fail(fresh, error);
    }
  }

  async #insert(fresh: Call[], calledAt: number): Promise<void> {
    const planned = fresh.slice(0, this.#limit);
    const plan = await this.admission.plan(planned.flatMap(({ draft }) => draft ?? []), calledAt);

    const group = [];
    for (const call of planned) {
      const refusal = call.draft && plan.refusals.get(call.draft);
      if (refusal?.reason === CANNOT_SEND) this.context.calls.fail([call], new CannotSend(refusal.detail));
      else group.push(call);
    }

    const records = await this.#makeRecords(group, plan);
    if (records.length === 0 || this.context.closed.aborted) return;

    try {
      await this.context.store.insert(records);
      this.#limit = Math.min(2 * this.#limit, PAGE_SIZE);
    } catch (error) {
      if (error instanceof Conflict) this.#limit = Math.ceil(records.length / 2);
      throw error;
    }

    for (const [index, call] of group.entries()) {
      const record = records[index];
      if (record) this.#pass(call, record);
    }
  }

  /** Returns the record of each call, up to the first call that has ended or cannot be signed. */
  async #makeRecords(group: readonly Call[], plan: Plan): Promise<PaymentRecord[]> {
    let { nonce } = plan;
    const made = await mapConcurrently(group, async (call) => {
      const { draft } = call;
      if (call.isOver) return undefined;
      if (!draft) return this.#refused(call, refusalOf(call.intent));

      const refusal = plan.refusals.get(draft);
      return refusal ? this.#refused(call, refusal) : this.#signed(call, draft, nonce++);
    });

    // The nonces and refusals after a missing record assume that it exists.
    const count = made.includes(undefined) ? made.indexOf(undefined) : made.length;
    return made.slice(0, count).filter((record) => record !== undefined);
  }

  #refused({ id, draft }: Call, outcome: Refusal): PaymentRecord {
    const { keyring, node } = this.context;
    const versions = draft ? [{ transaction: keyring.describe(draft, node.chain) }] : [];
    return { ...blankRecord(id, keyring.account.hex, keyring.sender.hex), versions, outcome };
  }

  /** If a signer fails, this ends the call and returns nothing. */
  async #signed(call: Call, draft: Draft, nonce: bigint): Promise<PaymentRecord | undefined> {
    const { keyring, node, calls, logger } = this.context;
    const cost = costOf(draft.order, keyring.sender.address, node.chain, draft.fee);
    try {
      const versions = [{ transaction: await abortable(keyring.sign(draft, node.chain, nonce), call.signal) }];
      const record = blankRecord(call.id, keyring.account.hex, keyring.sender.hex);
      return { ...record, nonce, open: true, cost, versions, fixedFee: draft.fee !== undefined };
    } catch (error) {
      if (!call.isOver) logger.warn(`cannot sign payment "${call.id}": ${messageOf(error)}`);
      calls.fail([call], error);
      return undefined;
    }
  }
}

/** True if the call makes a request, valid or not, that differs from the record's. */
function statesOtherRequest({ intent, draft }: Call, { versions }: PaymentRecord): boolean {
  const [first] = versions;
  if (!first || typeof intent !== 'object') return false;
  return !draft || !isSameOrder(draft.order, first);
}

/** Returns the outcome of a new ID whose call has no valid request. */
function refusalOf(intent: Intent): Refusal {
  return typeof intent === 'object' && 'reason' in intent ? intent : CANCELED;
}
