// The native modules of Node.js, where they exist. They are looked up, not imported, so that bundlers ignore them.

interface Crypto {
  createPrivateKey(source: { key: Uint8Array; format: 'der'; type: 'pkcs8' }): object;
  createPublicKey(source: { key: Uint8Array; format: 'der'; type: 'spki' }): object;
  sign(algorithm: null, message: Uint8Array, key: object): Uint8Array;
  verify(algorithm: null, message: Uint8Array, key: object, signature: Uint8Array): boolean;
  hash(algorithm: 'sha256', data: Uint8Array): string;
}

interface Net {
  isIP(text: string): number;
  BlockList: new () => {
    addSubnet(network: string, prefixBits: number, family: string): void;
    check(address: string, family: string): boolean;
  };
}

interface Process {
  env?: Record<string, string | undefined>;
  getBuiltinModule?(name: string): unknown;
}

const host = (globalThis as { process?: Process }).process;

export const nativeCrypto = host?.getBuiltinModule?.('node:crypto') as Crypto | undefined;
export const nativeNet = host?.getBuiltinModule?.('node:net') as Net | undefined;

/** Empty outside Node.js, even if a bundler imitates `process`. */
export const environment = (nativeNet && host?.env) ?? {};
