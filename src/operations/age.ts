/** Parses the ages that command-line flags accept, such as `90s`, `12h` or `30d`. */
const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/** Returns the age in milliseconds, or null if the text is not an age. */
export function parseAge(text: string): number | null {
  const [, amount, unit = ''] =
    /^(\d{1,9}(?:\.\d{1,9})?)([smhdw])$/.exec(text === '0' ? '0s' : text) ?? [];
  return amount === undefined ? null : Number(amount) * UNIT_MS[unit]!;
}
