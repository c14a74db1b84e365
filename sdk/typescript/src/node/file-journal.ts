// A journal in a file, with one JSON object on each line.

import { open, readFile, truncate } from 'node:fs/promises';
import { dirname } from 'node:path';

import { JournalError, messageOf } from '../errors.js';
import { Fields } from '../json.js';
import type { Journal, JournalEntry } from '../wallet/journal.js';

const NEWLINE = 0x0a;

/** The file is not locked. Only one wallet at a time may use it. */
export class FileJournal implements Journal {
  /** The size of the complete lines. Undefined until the file is loaded. */
  #size: number | undefined;
  /** True if a failed write may have left part of a line. */
  #isTorn = false;

  constructor(readonly path: string) {}

  /** Creates the file if it does not exist, and removes a last line that a crash has torn. */
  async load(): Promise<JournalEntry[]> {
    // This also syncs an entry whose writer was killed before its own sync.
    await this.#write('');
    await syncDirectory(dirname(this.path));
    const bytes = await readFile(this.path);
    const entries: JournalEntry[] = [];
    let start = 0;
    for (let end; (end = bytes.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
      entries.push(this.#parse(bytes.toString('utf8', start, end), entries.length + 1));
    }
    const rest = bytes.toString('utf8', start);
    if (isTorn(rest)) {
      await truncate(this.path, start);
    } else if (rest) {
      // An editor may have removed only the newline, and dropping the entry could repeat its payment.
      entries.push(this.#parse(rest, entries.length + 1));
      await this.#write('\n');
      start = bytes.length + 1;
    }
    this.#size = start;
    return entries;
  }

  async append({ id, transaction, cancels }: JournalEntry): Promise<void> {
    if (this.#size === undefined) throw new JournalError(`${this.path} must be loaded before an entry is appended`);
    if (this.#isTorn) await truncate(this.path, this.#size);
    const line = `${JSON.stringify({ id, transaction, cancels })}\n`;
    this.#isTorn = true;
    await this.#write(line);
    this.#isTorn = false;
    this.#size += Buffer.byteLength(line);
  }

  async #write(text: string): Promise<void> {
    const file = await open(this.path, 'a', 0o600);
    try {
      await file.appendFile(text);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  #parse(line: string, number: number): JournalEntry {
    try {
      const fields = Fields.parse(line);
      const entry = { id: fields.string('id'), transaction: fields.string('transaction') };
      return fields.has('cancels') ? { ...entry, cancels: fields.string('cancels') } : entry;
    } catch (cause) {
      // The parser's message can quote the line, which is a secret if the path is that of a key file.
      const detail = messageOf(cause).split(':')[0] ?? '';
      throw new JournalError(`line ${number} of ${this.path} is damaged (${detail}); restore the file from a backup`);
    }
  }
}

/** True for the start of an entry, or the zeros that a power failure leaves. Any other file must not be truncated. */
function isTorn(line: string): boolean {
  try {
    JSON.parse(line);
    return false;
  } catch {
    return line.startsWith('{') || line.startsWith('\0');
  }
}

/** Makes a new file's name durable. Windows cannot sync a directory. */
async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
