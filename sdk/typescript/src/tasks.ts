// Limits on how many asynchronous tasks run at a time.

import { sleep } from './abort.js';

export const CONCURRENCY = 64;

/** Signing in memory never returns to the event loop, so a long list of tasks would block I/O and timers. */
const YIELD_INTERVAL_MS = 20;

/** Maps `CONCURRENCY` items at a time, in order. */
export async function mapConcurrently<T, R>(items: readonly T[], task: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  let yieldedAt = performance.now();
  while (results.length < items.length) {
    if (performance.now() - yieldedAt > YIELD_INTERVAL_MS) {
      await sleep(0);
      yieldedAt = performance.now();
    }

    const group = items.slice(results.length, results.length + CONCURRENCY);
    results.push(...(await Promise.all(group.map(task))));
  }
  return results;
}

/** Runs tasks one at a time, in the order of their arrival. */
export class Lock {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task);
    this.#last = result.catch(() => undefined);
    return result;
  }
}
