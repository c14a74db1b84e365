// The encoding of actions and key lists in format 2.
//
// The writers check only that a value fits its field. The readers enforce the other rules, and every transaction that
// this package builds passes through them.

import { checkAsset, KEYS_MAX, POWERS, recordOf, ROLES, SUPPLY_MAX } from './actions.js';
import type { Action, AssetDefinition } from './actions.js';
import { Address } from './address.js';
import { DECIMALS_MAX } from './amounts.js';
import { checkInteger, checkU64, concat, fromHex, Reader, uint, utf8 } from './bytes.js';
import { isSmallOrder } from './ed25519.js';
import { DecodeError, FormatError } from './errors.js';
import { Fields } from './json.js';

const FIRST_KIND = 13;
const ED25519 = 1;
const DEFINITION_BYTES = 118;

/** The name and the fields of each kind, from `FIRST_KIND`. */
const KINDS = [
  ['Pay', 'asset', 'recipient', 'amount'],
  ['CreateAsset', 'definition'],
  ['Mint', 'asset', 'recipient', 'amount'],
  ['Burn', 'asset', 'amount'],
  ['SetHolder', 'asset', 'holder', 'allowed', 'frozen'],
  ['Clawback', 'asset', 'holder', 'recipient', 'amount'],
  ['SetAsset', 'asset', 'roles', 'paused'],
  ['SetKeys', 'threshold', 'keys'],
] as const;

/** `write` rejects unknown names in an object, because a misspelled power or role would otherwise be dropped. */
interface Codec {
  write: (source: Fields, name: string) => Uint8Array;
  read: (reader: Reader) => unknown;
}

const address = {
  write: (source, name) => Address.parse(source.values[name] as Address | string).bytes,
  read: (reader) => new Address(reader.take(32)),
} satisfies Codec;

const setting: Codec = {
  write: (source, name) => uint(source.has(name) ? 1 + Number(source.boolean(name)) : 0, 1),
  read(reader) {
    const value = reader.uint(1);
    checkRule(value <= 2, 'a setting must be 0 (unchanged), 1 (off) or 2 (on)');
    return [undefined, false, true][value];
  },
};

const CODECS = {
  asset: { write: ({ values }) => uint(checkAsset(values.asset), 4), read: (reader) => reader.uint(4) },
  amount: { write: ({ values }, name) => uint(checkU64(values.amount, name), 8), read: (reader) => reader.u64() },
  recipient: address,
  holder: address,
  allowed: setting,
  frozen: setting,
  paused: setting,
  definition: { write: (source, name) => writeDefinition(source.object(name)), read: readDefinition },
  roles: { write: writeNewRoles, read: (reader) => recordOf(ROLES, () => readNewRole(reader)) },
  threshold: {
    write: ({ values }, name) => uint(checkInteger(values.threshold, name, KEYS_MAX), 1),
    read: (reader) => reader.uint(1),
  },
  keys: {
    write(source, name) {
      const keys = source.array(name) as (Address | string)[];
      return concat(uint(checkKeyCount(keys.length), 1), writeKeys(keys));
    },
    read: (reader) => readKeys(reader, reader.uint(1)),
  },
} satisfies Record<string, Codec>;

export function checkRule(holds: unknown, rule: string): asserts holds {
  if (!holds) throw new DecodeError('MalformedBody', rule);
}

/** Adds an action's index to the message of an error that `run` throws. */
export function inAction<T>(index: number, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (error instanceof FormatError) error.message += ` (action ${index})`;
    throw error;
  }
}

export function writeAction(action: Action<Address | string>, partyIndex: number): Uint8Array {
  const layout = KINDS.find(([kind]) => kind === action.kind);
  if (!layout) throw new FormatError(`"kind" must be one of ${KINDS.map(([kind]) => kind).join(', ')}`);

  const [, ...names] = layout;
  const source = new Fields(action).only('kind', 'party', ...names);
  const body = names.map((name) => CODECS[name].write(source, name));
  return concat(Uint8Array.of(FIRST_KIND + KINDS.indexOf(layout), partyIndex), ...body);
}

/** Reads the body of an action. */
export function readAction(reader: Reader, kindNumber: number, party: Address): Action {
  const layout = KINDS[kindNumber - FIRST_KIND];
  if (!layout) throw new DecodeError('UnknownKind', `kind ${kindNumber} is not supported`);

  const [kind, ...names] = layout;
  const action = { kind, party, ...recordOf(names, (name) => CODECS[name].read(reader)) } as Action;
  if (action.kind === 'SetKeys') {
    const count = checkKeyCount(action.keys.length);
    checkRule(action.threshold >= 1 && action.threshold <= count, 'the threshold must be from 1 to the number of keys');
  }
  return action;
}

export function writeKeys(keys: readonly (Address | string)[]): Uint8Array {
  const sorted = keys.map((key) => Address.parse(key).hex).sort();
  return concat(...sorted.flatMap((key) => [uint(ED25519, 1), fromHex(key)]));
}

export function readKeys(reader: Reader, count: number): Address[] {
  const keys = Array.from({ length: count }, () => {
    const key = reader.take(33);
    checkRule(key[0] === ED25519, 'the signature scheme of every key must be 1 (Ed25519)');
    return new Address(key.subarray(1));
  });

  const ascends = keys.every(({ hex }, index) => hex > (keys[index - 1]?.hex ?? ''));
  checkRule(ascends, 'keys must be distinct and in ascending order');
  checkRule(!keys.some(({ bytes }) => isSmallOrder(bytes)), 'a key must not be of small order; anyone can sign for it');
  return keys;
}

function checkKeyCount(count: number): number {
  checkRule(count >= 1 && count <= KEYS_MAX, `an account must have 1 to ${KEYS_MAX} keys`);
  return count;
}

function writeNewRoles({ values }: Fields): Uint8Array {
  const roles = new Fields(values.roles ?? {}).only(...ROLES);
  const write = (role: string) => (roles.has(role) ? concat(uint(1, 1), address.write(roles, role)) : uint(0, 1));
  return concat(...ROLES.map(write));
}

function readNewRole(reader: Reader): Address | undefined {
  const isSet = reader.uint(1);
  checkRule(isSet <= 1, 'a role must be 0 (unchanged), or 1 and an address');
  return isSet ? address.read(reader) : undefined;
}

function checkCode(code: string): string {
  checkRule(/^[A-Z0-9]{1,12}$/.test(code), 'the asset code must be 1 to 12 of A-Z and 0-9');
  return code;
}

function writeDefinition(definition: Fields): Uint8Array {
  const { decimals, cap } = definition.only('code', 'decimals', 'cap', 'powers', 'roles').values;
  const powers = definition.object('powers').only(...POWERS);
  const roles = definition.object('roles').only(...ROLES);
  return concat(
    utf8(checkCode(definition.string('code')).padEnd(12, '\0')),
    uint(checkInteger(decimals, 'decimals', DECIMALS_MAX), 1),
    uint(checkU64(cap, 'cap'), 8),
    uint(powerBits(powers), 1),
    ...ROLES.map((role) => address.write(roles, role)),
  );
}

function powerBits(powers: Fields): number {
  let bits = 0;
  for (const [bit, power] of POWERS.entries()) {
    if (powers.has(power) && powers.boolean(power)) bits |= 1 << bit;
  }
  return bits;
}

function readDefinition(outer: Reader): AssetDefinition {
  const reader = new Reader(outer.take(DEFINITION_BYTES));
  const code = checkCode(reader.padded(12));
  const decimals = reader.uint(1);
  const cap = reader.u64();
  const bits = reader.uint(1);

  checkRule(decimals <= DECIMALS_MAX, `an asset can have at most ${DECIMALS_MAX} decimals`);
  checkRule(cap >= 1n && cap <= SUPPLY_MAX, 'the cap must be from 1 to 2^63 - 1 base units');
  checkRule(bits < 16, 'only the lowest four bits of the powers may be set');

  const powers = recordOf(POWERS, (_, bit) => Boolean((bits >> bit) & 1));
  return { code, decimals, cap, powers, roles: recordOf(ROLES, () => address.read(reader)) };
}
