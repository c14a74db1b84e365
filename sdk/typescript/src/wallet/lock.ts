// A lock that runs asynchronous tasks one at a time, in the order of their arrival.

import { sleep } from '../abort.js';

/** Signing in memory never returns to the event loop, so a long line of tasks would block I/O and timers. */
const YIELD_INTERVAL_MS = 20;

export class Lock {
  #last: Promise<unknown> = Promise.resolve();
  #yieldedAt = 0;

  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(() => this.#yield()).then(task);
    this.#last = result.catch(() => undefined);
    return result;
  }

  async #yield(): Promise<void> {
    if (performance.now() - this.#yieldedAt < YIELD_INTERVAL_MS) return;
    await sleep(0);
    this.#yieldedAt = performance.now();
  }
}
