// Big-endian integers, hex, and a reader for binary encodings.

import { bytesToHex, concatBytes, hexToBytes, utf8ToBytes } from '@noble/hashes/utils.js';

import { DecodeError, FormatError } from './errors.js';

export { concatBytes as concat, utf8ToBytes as utf8 };

export function toHex(bytes: Uint8Array): string {
  return bytesToHex(bytes);
}

export function fromHex(text: string): Uint8Array {
  try {
    return hexToBytes(text);
  } catch {
    throw new FormatError('expected an even number of hex digits');
  }
}

export function equal(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}

/** Encodes an unsigned integer in `size` bytes. */
export function uint(value: bigint | number, size: number): Uint8Array {
  return hexToBytes(value.toString(16).padStart(2 * size, '0'));
}

/** Checks an argument. A `number` is refused, because it may already have been rounded. */
export function checkU64(value: unknown, name: string): bigint {
  if (typeof value === 'bigint' && BigInt.asUintN(64, value) === value) return value;
  throw new FormatError(`${name} must be a bigint from 0 to 2^64 - 1, such as 250n`);
}

export function checkInteger(value: unknown, name: string, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= max) return value;
  throw new FormatError(`${name} must be a whole number from 0 to ${max}`);
}

export class Reader {
  offset = 0;

  constructor(readonly bytes: Uint8Array) {}

  take(size: number): Uint8Array {
    if (this.offset + size > this.bytes.length) throw new DecodeError('Truncated', 'the bytes end too early');
    const start = this.offset;
    this.offset += size;
    return this.since(start);
  }

  /** Reads an integer of at most four bytes. */
  uint(size: 1 | 2 | 4): number {
    return this.take(size).reduce((value, byte) => value * 256 + byte, 0);
  }

  u64(): bigint {
    return BigInt(`0x${bytesToHex(this.take(8))}`);
  }

  /** Reads ASCII text that is padded with zeros. */
  padded(size: number): string {
    return String.fromCharCode(...this.take(size)).replace(/\0+$/, '');
  }

  /** Returns the bytes that were read since the offset `start`. */
  since(start: number): Uint8Array {
    return this.bytes.subarray(start, this.offset);
  }

  end(): void {
    if (this.offset < this.bytes.length) throw new DecodeError('TrailingBytes', 'bytes follow the last field');
  }
}
