// Parses JSON without rounding 64-bit integers, and reads typed fields from untrusted objects.

import { fromHex } from './bytes.js';
import { FormatError, messageOf } from './errors.js';

const LONG_NUMBER = /(?:^|[\s:,[])\d{16}/;

/** Like `JSON.parse`, but an integer above 2^53 - 1 becomes a bigint. */
export function parseJson(text: string): unknown {
  try {
    // A reviver makes parsing several times slower, and most documents do not need it.
    return JSON.parse(text, LONG_NUMBER.test(text) ? reviveLargeInteger : undefined);
  } catch (error) {
    throw new FormatError(`invalid JSON: ${messageOf(error)}`);
  }
}

function reviveLargeInteger(_key: string, value: unknown, context?: { source?: string }): unknown {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return value;
  const source = context?.source ?? '';
  return /^\d+$/.test(source) ? BigInt(source) : value;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Reads lowercase hex, of exactly `size` bytes if that is given. */
export function hexValue(value: unknown, name: string, size?: number): Uint8Array {
  if (typeof value === 'string' && /^[0-9a-f]*$/.test(value) && (size === undefined || value.length === 2 * size)) {
    return fromHex(value);
  }
  throw new FormatError(`"${name}" must be ${size === undefined ? '' : `${size} bytes in `}lowercase hex`);
}

/** A JSON object. Each accessor throws a `FormatError` if its field is missing or has another type. */
export class Fields {
  readonly values: Record<string, unknown>;

  constructor(value: unknown) {
    if (!isObject(value)) throw new FormatError('expected a JSON object');
    this.values = value;
  }

  /** Accepts JSON text, with an optional byte order mark, or a value that is already parsed. */
  static parse(document: string | object): Fields {
    return new Fields(typeof document === 'string' ? parseJson(document.replace(/^\uFEFF/, '')) : document);
  }

  /** Rejects all other fields. */
  only(...names: string[]): this {
    const unknown = Object.keys(this.values).find((name) => !names.includes(name));
    if (unknown !== undefined) throw new FormatError(`unknown field "${unknown}"`);
    return this;
  }

  has(name: string): boolean {
    return this.values[name] !== undefined && this.values[name] !== null;
  }

  object(name: string): Fields {
    if (!isObject(this.values[name])) throw new FormatError(`"${name}" must be an object`);
    return new Fields(this.values[name]);
  }

  array(name: string): unknown[] {
    const value = this.values[name];
    if (!Array.isArray(value)) throw new FormatError(`"${name}" must be an array`);
    return value;
  }

  string(name: string): string {
    const value = this.values[name];
    if (typeof value !== 'string') throw new FormatError(`"${name}" must be a string`);
    return value;
  }

  boolean(name: string): boolean {
    const value = this.values[name];
    if (typeof value !== 'boolean') throw new FormatError(`"${name}" must be true or false`);
    return value;
  }

  bytes(name: string, size?: number): Uint8Array {
    return hexValue(this.values[name], name, size);
  }

  /** Reads 32 bytes, and keeps them in hex. */
  hash(name: string): string {
    this.bytes(name, 32);
    return this.string(name);
  }

  u32(name: string): number {
    return Number(unsigned(this.values[name], name, 32));
  }

  u64(name: string): bigint {
    return unsigned(this.values[name], name, 64);
  }

  /** Reads a 64-bit integer from a decimal string. */
  decimal(name: string): bigint {
    const text = this.string(name);
    return unsigned(/^\d{1,20}$/.test(text) ? BigInt(text) : undefined, name, 64);
  }
}

function unsigned(value: unknown, name: string, bits: number): bigint {
  const exact = typeof value === 'number' && Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof exact === 'bigint' && BigInt.asUintN(bits, exact) === exact) return exact;
  throw new FormatError(`"${name}" must be an exact integer from 0 to 2^${bits} - 1`);
}
