/**
 * The types of the values of command-line flags. A flag declares its type, and `parseFlags` (in
 * `flags.ts`) uses that to validate and convert the value.
 */

export interface FlagType<T = unknown> {
  /** Completes the sentence "expected ..." of an error. */
  readonly expected: string;
  /** A valid value, which errors show. */
  readonly example: string;
  /** Inclusive bounds of a number. */
  readonly range?: readonly [min: number, max: number];
  /** The canonical spellings of all valid values. */
  readonly choices?: readonly string[];
  /**
   * The advice that the error gives after an invalid value. Default: the command that shows the
   * help.
   */
  readonly next?: string;
  /** Returns null if the text is invalid. */
  parse(text: string): T | null;
  /**
   * For a repeatable flag, returns the part of a value that must differ between repeats, such as
   * the NAME of `NAME=VALUE`.
   */
  uniqueKey?(text: string): string;
}

/** A decimal number with an optional sign and exponent. */
export const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;

const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

export function number(min: number, max: number): FlagType<number> {
  return {
    expected: `a number ${formatRange(min, max)}`,
    example: String(min),
    range: [min, max],
    parse: (text) =>
      DECIMAL.test(text) && Number(text) >= min && Number(text) <= max ? Number(text) : null,
  };
}

export function integer(min: number, max: number): FlagType<number> {
  return {
    ...restrict(number(min, max), Number.isInteger),
    expected: `an integer ${formatRange(min, max)}`,
  };
}

function formatRange(min: number, max: number): string {
  return max >= Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
}

/** One of a fixed set of words. `normalize` maps other accepted spellings to one of the choices. */
export function oneOf(
  choices: readonly string[],
  normalize = (text: string): string => text,
): FlagType<string> {
  return {
    expected: `one of ${choices.join(', ')}`,
    example: choices[0]!,
    choices,
    parse: (text) => (choices.includes(normalize(text)) ? normalize(text) : null),
  };
}

/** A type with its own parser, which returns null for an invalid text. */
export function custom<T>(
  expected: string,
  example: string,
  parse: (text: string) => T | null,
): FlagType<T> {
  return { expected, example, parse };
}

/** A copy of the type that also rejects the values for which `isValid` is false. */
function restrict<T>(type: FlagType<T>, isValid: (value: T) => boolean): FlagType<T> {
  return {
    ...type,
    parse(text) {
      const value = type.parse(text);
      return value !== null && isValid(value) ? value : null;
    },
  };
}

export const COUNT = integer(1, 999_999);

export const POSITIVE_NUMBER = custom('a positive number', '5', (text) =>
  DECIMAL.test(text) && Number(text) > 0 ? Number(text) : null,
);

export const PORT: FlagType<number> = {
  ...integer(0, 65_535),
  expected: 'a port from 0 to 65535',
  example: '9464',
};

export interface Address {
  readonly host: string;
  readonly port: number;
}

export const LOOPBACK = '127.0.0.1';

/** `[HOST:]PORT`, with an IPv6 host in brackets. Without a host, only this machine can connect. */
export const ADDRESS = custom<Address>(
  'PORT or HOST:PORT with a port from 0 to 65535',
  `${LOOPBACK}:4100`,
  (text) => {
    const [, bracketed, host, digits = ''] =
      /^(?:(?:\[([^\]]+)\]|([^:]+)):)?(\d+)$/.exec(text) ?? [];
    const port = PORT.parse(digits);
    return port === null ? null : { host: bracketed ?? host ?? LOOPBACK, port };
  },
);

export const HTTP_URL = custom('an http or https URL', 'https://skein.example.com', (text) =>
  /^https?:$/.test(URL.parse(text)?.protocol ?? '') ? text : null,
);

/** A duration such as `30s` in one of the `units`. It is converted to milliseconds, rounded up. */
function duration(units: readonly string[]): FlagType<number> {
  return custom(
    `a duration in ${units.join(', ').replace(/, (\w+)$/, ' or $1')}`,
    '30s',
    (text) => {
      const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)([a-z]+)$/.exec(text) ?? [];
      return units.includes(unit) ? Math.ceil(Number(amount) * UNIT_MS[unit]!) : null;
    },
  );
}

/** A duration in any unit, converted to milliseconds. It may be zero. */
export const DELAY = duration(Object.keys(UNIT_MS));

/** A duration above zero and up to `msMax`, converted to milliseconds. */
export function timeout(msMax = Infinity): FlagType<number> {
  const type = restrict(duration(['ms', 's', 'm']), (ms) => ms > 0 && ms <= msMax);
  return {
    ...type,
    expected: `${type.expected}, ${msMax === Infinity ? 'above zero' : `from 1ms to ${msMax / 60_000}m`}`,
  };
}

/** An ISO 8601 time with a zone, converted to milliseconds since the epoch. */
export const DATE = custom('an ISO 8601 time with a zone', '2030-01-31T09:00Z', (text) => {
  const day = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/.exec(
    text,
  )?.[1];
  const time = Date.parse(text);
  // Check that the day exists, because `Date` would read 30 February as a day in March.
  return day !== undefined && !Number.isNaN(time) && new Date(day).toJSON().startsWith(day)
    ? time
    : null;
});

/**
 * A function that computes the target time from the current time, both in milliseconds since the
 * epoch.
 */
export type TargetTime = (now: number) => number;

/**
 * A local time of today, which may be in the past, or an offset from now. An offset without a unit
 * is in seconds.
 */
export const TARGET_TIME = custom<TargetTime>(
  'a time of today (14:30, 14:30:05) or an offset from now',
  '+30s',
  (text) => {
    const [, amount, unit = 's'] = /^\+(\d+(?:\.\d+)?)(ms|s|m)?$/.exec(text) ?? [];
    if (amount !== undefined) return (now) => Math.round(now + Number(amount) * UNIT_MS[unit]!);
    const [, hours, minutes, seconds = '0'] =
      /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text) ?? [];
    return hours === undefined
      ? null
      : (now) => new Date(now).setHours(Number(hours), Number(minutes), Number(seconds), 0);
  },
);

/** A percentage or a decimal fraction, converted to a number above 0 and at most 1. */
export const SHARE = custom('a percentage, or a fraction with a decimal point', '95%', (text) => {
  // A percentage is converted by appending `e-2`, which gives the closest floating-point number.
  // Dividing by 100 can give a slightly larger one, and a quorum that is rounded up would then need
  // one member too many.
  const share = /^\d+(\.\d+)?%$/.test(text)
    ? Number(`${text.slice(0, -1)}e-2`)
    : /^\d*\.\d+$/.test(text)
      ? Number(text)
      : 0;
  return share > 0 && share <= 1 ? share : null;
});

/** How many members of a mesh must answer: a fraction of them, or an absolute `count`. */
export type Quorum = number | { readonly count: number };

export const QUORUM = custom<Quorum>('a whole number, a fraction or a percentage', '95%', (text) =>
  /^[1-9]\d{0,8}$/.test(text) ? { count: Number(text) } : SHARE.parse(text),
);

export type Pair<T = string> = readonly [name: string, value: T];

/** `NAME=VALUE` with a value that may be empty. Each name may occur once. */
export const ATTRIBUTE: FlagType<Pair> = {
  ...custom<Pair>('NAME=VALUE', 'region=eu', (text) => {
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
    return name === undefined ? null : [name, value];
  }),
  uniqueKey: (text) => text.slice(0, text.indexOf('=')),
};

export const LABEL = restrict(ATTRIBUTE, ([, value]) => value !== '');
