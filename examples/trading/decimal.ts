/**
 * Exact cash amounts and sizes: decimal text in messages and state, and whole millionths for
 * arithmetic.
 */
const DIGITS = 6;

export function parseDecimal(text: string): bigint {
  const [whole = '', fraction = ''] = text.split('.');
  return BigInt(whole + fraction.padEnd(DIGITS, '0'));
}

export function formatDecimal(millionths: bigint): string {
  const digits = (millionths < 0n ? -millionths : millionths).toString().padStart(DIGITS + 1, '0');
  const fraction = digits.slice(-DIGITS).replace(/0+$/, '');
  return `${millionths < 0n ? '-' : ''}${digits.slice(0, -DIGITS)}${fraction === '' ? '' : `.${fraction}`}`;
}

/** Rounds towards zero, to at most six digits. */
export function toDecimal(value: number, digits: number = DIGITS): string {
  return formatDecimal(BigInt(Math.trunc(value * 10 ** digits)) * 10n ** BigInt(DIGITS - digits));
}
