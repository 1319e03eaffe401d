/** Amounts without floats: whole numbers of millionths of a millionth, as text everywhere else. What would have to be rounded says so. */
const DIGITS = 12;
const ONE: bigint = 10n ** BigInt(DIGITS);

export type Amount = bigint;

export function amount(said: string): Amount {
  const match = /^(-?)([0-9]+)(?:\.([0-9]{1,12}))?$/.exec(said);
  if (match === null) throw new Error(`"${said}" is not an amount with at most ${DIGITS} digits after the point`);
  const [, sign, whole, part = ''] = match;
  const value = BigInt(whole! + part.padEnd(DIGITS, '0'));
  return sign === '-' ? -value : value;
}

export function text(value: Amount): string {
  const digits = abs(value)
    .toString()
    .padStart(DIGITS + 1, '0');
  const part = digits.slice(-DIGITS).replace(/0+$/, '');
  return `${value < 0n ? '-' : ''}${digits.slice(0, -DIGITS)}${part === '' ? '' : `.${part}`}`;
}

/** Throws where the product does not fit: sizes and prices here have so few digits that it always does. */
export function times(a: Amount, b: Amount): Amount {
  const product = a * b;
  if (product % ONE !== 0n) throw new Error(`${text(a)} times ${text(b)} has more than ${DIGITS} digits after the point`);
  return product / ONE;
}

/** Towards zero, to a whole number of steps. */
export function divide(a: Amount, b: Amount, step: Amount): Amount {
  return floorTo((a * ONE) / b, step);
}

/** Towards zero. */
export function floorTo(value: Amount, step: Amount): Amount {
  return value - (value % step);
}

export const abs = (value: Amount): Amount => (value < 0n ? -value : value);
export const least = (a: Amount, b: Amount): Amount => (a < b ? a : b);
