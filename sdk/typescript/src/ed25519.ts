// Ed25519 with the verification rules of the nodes (ZIP-215). It is native in Node.js, and JavaScript elsewhere.

import * as ed from '@noble/ed25519';
import { sha512 } from '@noble/hashes/sha2.js';

import { concat, fromHex, toHex } from './bytes.js';
import { cached } from './cache.js';
import { nativeCrypto } from './native.js';

// The library's asynchronous functions need WebCrypto, which browsers provide only to secure origins.
ed.hashes.sha512 ??= sha512;

/** The DER encodings of RFC 8410, up to the 32 bytes of the key. */
const PKCS8_PREFIX = '302e020100300506032b657004220420';
const SPKI_PREFIX = '302a300506032b6570032100';
const { p: P, d: D } = ed.Point.CURVE();

export const { getPublicKey } = ed;

/** Some builds of OpenSSL, such as those in FIPS mode, lack Ed25519. */
function ifSupported<T>(operation: () => T): T | undefined {
  try {
    return operation();
  } catch {
    return undefined;
  }
}

export function signingFunction(secretKey: Uint8Array): (message: Uint8Array) => Uint8Array {
  const source = { key: concat(fromHex(PKCS8_PREFIX), secretKey), format: 'der', type: 'pkcs8' } as const;
  const key = ifSupported(() => nativeCrypto?.createPrivateKey(source));
  return (message) => {
    const signature = key && ifSupported(() => nativeCrypto?.sign(null, message, key));
    return signature ? new Uint8Array(signature) : ed.sign(message, secretKey);
  };
}

const nativeKey = cached((hex: string) =>
  nativeCrypto?.createPublicKey({ key: fromHex(SPKI_PREFIX + hex), format: 'der', type: 'spki' }),
);

export function verifySignature(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== 32 || signature.length !== 64) return false;
  const key = ifSupported(() => nativeKey(toHex(publicKey)));
  // ZIP-215 accepts every signature that OpenSSL accepts, and some more.
  if (key && ifSupported(() => nativeCrypto?.verify(null, message, key, signature))) return true;
  return ed.verify(signature, message, publicKey, { zip215: true });
}

/** False if the bytes are not a curve point, so that no key signs for them, or have small order, so that anyone can. */
export function isUsableKey(publicKey: Uint8Array): boolean {
  const { u, v } = coordinates(publicKey);
  return isSquare((u * v) % P) && !isSmallOrder(publicKey);
}

/** True if anyone can sign for this public key. */
export function isSmallOrder(publicKey: Uint8Array): boolean {
  const { ySquared, u, v } = coordinates(publicKey);
  // The order is 1 or 2 if x = 0, 4 if y = 0, and 8 if x² = -y².
  return u === 0n || ySquared === 0n || (u + ySquared * v) % P === 0n;
}

/** Returns y², and x² as u / v. Computing x itself would take longer than the rest of a payment. */
function coordinates(publicKey: Uint8Array): { ySquared: bigint; u: bigint; v: bigint } {
  const y = BigInt.asUintN(255, BigInt(`0x${toHex(new Uint8Array(publicKey).reverse())}`));
  const ySquared = (y * y) % P;
  return { ySquared, u: (ySquared + P - 1n) % P, v: (D * ySquared + 1n) % P };
}

/** Computes the Jacobi symbol modulo `P`. It does not run in constant time, so the value must be public. */
function isSquare(value: bigint): boolean {
  let isPositive = true;
  let top = value;
  let bottom = P;
  let bottomBits = Number(P & 7n);
  while (top !== 0n) {
    const topBits = Number(top & 7n);
    if (topBits % 2 === 0) {
      if (bottomBits === 3 || bottomBits === 5) isPositive = !isPositive;
      top >>= 1n;
    } else {
      if (topBits % 4 === 3 && bottomBits % 4 === 3) isPositive = !isPositive;
      [top, bottom] = [bottom % top, top];
      bottomBits = topBits;
    }
  }
  return isPositive;
}
