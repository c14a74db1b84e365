// A lock on a file that the kernel releases when its process ends, however it ends.
//
// Node.js has no `flock`, so the lock is a name among Linux's abstract sockets. It does not reach other network
// namespaces or operating systems. There, a journal's check of its size stops the second wallet at its next write.

import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** Older versions of Node.js, on which released SDKs run, pad a shorter name differently. */
const NAME_BYTES = 108;

const locks = new Map<string, FileLock>();

/** It excludes only other processes. */
export class FileLock {
  readonly #holders = new Set<object>();
  #server: Server | undefined;

  private constructor(private readonly identity: string) {}

  static of(identity: string): FileLock {
    return locks.getOrInsertComputed(identity, () => new FileLock(identity));
  }

  /** Returns false if another process holds the lock. Either way, the holder must release it. */
  async acquire(holder: object): Promise<boolean> {
    this.#holders.add(holder);
    if (this.#server || process.platform !== 'linux') return true;

    const path = `\0bizra-journal-${hash('sha256', this.identity)}`.padEnd(NAME_BYTES, '\0');
    const server = createServer((socket) => socket.destroy()).unref();
    try {
      await once(server.listen({ path, exclusive: true }), 'listening');
      this.#server = server.on('error', () => undefined);
      return true;
    } catch (error) {
      // A sandbox may forbid sockets.
      return (error as NodeJS.ErrnoException).code !== 'EADDRINUSE';
    }
  }

  release(holder: object): void {
    this.#holders.delete(holder);
    if (this.#holders.size > 0) return;
    this.#server?.close();
    this.#server = undefined;
  }
}
