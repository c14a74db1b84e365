// A wallet's requests to its node. Each is made once, at the pace that the gateway's rate limit allows.

import { sleepInBackground } from '../abort.js';
import { countFitting, type BatchResult } from '../batch.js';
import { fromHex } from '../bytes.js';
import type { Client, ReadOptions } from '../client.js';
import { ApiError, FormatError } from '../errors.js';
import type { Account, AccountKeys, Chain, Holding } from '../responses.js';
import { PAGE_SIZE, type Version } from '../store/store.js';

/** A node can drop an admitted transaction silently, so it is sent again after this time. */
const RECEIPT_WAIT_MS = 2_000;

export class NodeLink {
  #chainReadAt = performance.now();
  #nextRequestAt = 0;
  #batchSize = PAGE_SIZE;

  /** `chain` is the result of the last read. */
  constructor(private readonly client: Client, public chain: Chain, private readonly signal: AbortSignal) {}

  /** How many transactions the next request should have. */
  get batchSize(): number {
    return Math.min(this.#batchSize, this.client.pace.batchSize);
  }

  /** Waits until a request is due. */
  async ready(at = this.#nextRequestAt): Promise<void> {
    if (at > performance.now()) await sleepInBackground(at - performance.now(), this.signal);
  }

  async #request<T>(send: (options: ReadOptions) => Promise<T>): Promise<T> {
    const at = Math.max(performance.now(), this.#nextRequestAt);
    this.#nextRequestAt = at + this.client.pace.intervalMs;
    await this.ready(at);
    try {
      return await send({ signal: this.signal, retry: false });
    } catch (error) {
      const retryAt = error instanceof ApiError ? performance.now() + error.retryAfterMs : 0;
      this.#nextRequestAt = Math.max(this.#nextRequestAt, retryAt);
      throw error;
    }
  }

  account(address: string): Promise<Account> {
    return this.#request((options) => this.client.account(address, options));
  }

  keys(address: string): Promise<AccountKeys> {
    return this.#request((options) => this.client.keys(address, options));
  }

  holding(asset: number, address: string): Promise<Holding> {
    return this.#request((options) => this.client.holding(asset, address, options));
  }

  ownsValidator(address: string): Promise<boolean> {
    return this.#request((options) => this.client.ownsValidator(address, options));
  }

  /** Reads the chain, unless that was done after the time `since`. */
  async readChain(since = Infinity): Promise<Chain> {
    if (this.#chainReadAt > since) return this.chain;

    const startedAt = performance.now();
    const chain = await this.#request((options) => this.client.chain(options));

    // The stored payments are valid only on the chain that they were signed for.
    if (chain.chainId !== this.chain.chainId) throw new FormatError(`the node now serves chain ${chain.chainId}`);
    if (chain.genesisHash !== this.chain.genesisHash) throw new FormatError('the node now has another genesis');

    this.#chainReadAt = startedAt;
    this.chain = chain;
    return chain;
  }

  /** Submits versions in as few requests as possible. */
  async submit(versions: readonly Version[]): Promise<Map<Version | undefined, BatchResult>> {
    const unsent = versions.map(({ transaction }) => fromHex(transaction));
    const results: BatchResult[] = [];
    while (unsent.length > 0) {
      const batch = unsent.splice(0, Math.max(1, countFitting(unsent)));
      const options = { waitMs: RECEIPT_WAIT_MS, signal: this.signal };
      try {
        results.push(...(await this.#request(() => this.client.submitBatch(batch, options))));
        this.#batchSize = Math.min(2 * this.#batchSize, PAGE_SIZE);
      } catch (error) {
        this.#batchSize = Math.ceil(batch.length / 2);
        throw error;
      }
    }
    return new Map(results.map((result, index) => [versions[index], result]));
  }
}
