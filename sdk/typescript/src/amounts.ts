// Exact conversion between decimal text and base units.

import { checkInteger, checkU64 } from './bytes.js';
import { FormatError } from './errors.js';

export const DECIMALS_MAX = 18;
const AMOUNT_MAX = 2n ** 64n - 1n;

/** Returns the base units of text such as `12.50`. It throws a `FormatError` instead of rounding. */
export function parseAmount(text: string, decimals: number): bigint {
  checkInteger(decimals, 'decimals', DECIMALS_MAX);
  const match = typeof text === 'string' && /^(\d+)(?:\.(\d+))?$/.exec(text.trim());
  if (!match) throw new FormatError('an amount must be a string of digits with an optional point, such as "12.50"');

  const [, whole = '', fraction = ''] = match;
  if (/[^0]/.test(fraction.slice(decimals))) {
    throw new FormatError(`the amount has more than the asset's ${decimals} decimal places`);
  }

  const amount = BigInt(whole + fraction.slice(0, decimals).padEnd(decimals, '0'));
  if (amount > AMOUNT_MAX) throw new FormatError(`an amount can be at most ${formatAmount(AMOUNT_MAX, decimals)}`);
  return amount;
}

/** Returns base units as text with exactly `decimals` decimal places. */
export function formatAmount(amount: bigint, decimals: number): string {
  checkInteger(decimals, 'decimals', DECIMALS_MAX);
  const digits = String(checkU64(amount, 'amount')).padStart(decimals + 1, '0');
  return decimals === 0 ? digits : `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`;
}
