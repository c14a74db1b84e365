// The native modules of Node.js, where they exist. They are looked up, not imported, so that bundlers ignore them.

interface Crypto {
  createPrivateKey(source: { key: Uint8Array; format: 'der'; type: 'pkcs8' }): object;
  createPublicKey(source: { key: Uint8Array; format: 'der'; type: 'spki' }): object;
  sign(algorithm: null, message: Uint8Array, key: object): Uint8Array;
  verify(algorithm: null, message: Uint8Array, key: object, signature: Uint8Array): boolean;
  hash?(algorithm: 'sha256', data: Uint8Array): string;
}

interface BufferModule {
  Buffer: { from(bytes: Uint8Array): { toString(encoding: 'hex'): string } };
}

const host = (globalThis as { process?: { getBuiltinModule?(name: string): unknown } }).process;

export const nativeCrypto = host?.getBuiltinModule?.('node:crypto') as Crypto | undefined;
export const NativeBuffer = (host?.getBuiltinModule?.('node:buffer') as BufferModule | undefined)?.Buffer;
