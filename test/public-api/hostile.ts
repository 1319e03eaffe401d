/**
 * Values that programs pass by mistake, and how they are put into the arguments of a valid call.
 */
import type { Random } from '../../src/core/kernel/index.ts';

export interface Hostile {
  readonly label: string;
  readonly make: () => unknown;
}

const fail = (): never => {
  throw new RangeError('thrown by the caller');
};

function revoked(): unknown {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

function circular(): unknown {
  const value: Record<string, unknown> = {};
  return Object.assign(value, { self: value });
}

const nested = (levels: number): unknown => JSON.parse('['.repeat(levels) + ']'.repeat(levels));
const listOf = (makers: Record<string, () => unknown>): Hostile[] =>
  Object.entries(makers).map(([label, make]) => ({ label, make }));

/** None of these can be taken for an address, a port, a command or a count. */
const INERT = listOf({
  null: () => null,
  true: () => true,
  NaN: () => NaN,
  '-Infinity': () => -Infinity,
  '-1n': () => -1n,
  'a symbol': () => Symbol('odd'),
  'a Date': () => new Date(NaN),
  'a Map': () => new Map([[1, 2]]),
  'a function that throws': () => fail,
  'an object without a prototype': () => Object.create(null) as unknown,
  'a cycle': circular,
  'a getter that throws': () => Object.defineProperty({}, 'text', { enumerable: true, get: fail }),
  'a proxy that throws': () =>
    new Proxy({}, { get: fail, ownKeys: fail, getPrototypeOf: fail, has: fail }),
  'a revoked proxy': revoked,
  '{ __proto__ }': () =>
    JSON.parse(
      '{"__proto__":{"polluted":true},"constructor":{"prototype":{"polluted":true}}}',
    ) as unknown,
  '[null]': () => [null],
  '70 levels': () => nested(70),
  '5,000 levels': () => nested(5000),
  '2,000 fields': () => Object.fromEntries(Array.from({ length: 2000 }, (_, n) => [`k${n}`, n])),
});

/** As paths, all of these strings stay inside the working directory. */
export const HOSTILE: readonly Hostile[] = [
  ...INERT,
  ...listOf({
    undefined: () => undefined,
    '{}': () => ({}),
    '[]': () => [],
    '0': () => 0,
    '-0': () => -0,
    '-1': () => -1,
    '19.99': () => 19.99,
    '2 ** 31': () => 2 ** 31,
    '1e21': () => 1e21,
    Infinity: () => Infinity,
    '""': () => '',
    '"__proto__"': () => '__proto__',
    '"constructor"': () => 'constructor',
    NUL: () => 'a\0b',
    'a line break and quotes': () => 'a\n"\'b',
    'an unpaired surrogate': () => 'a\ud800',
    '2,000 characters': () => 'x'.repeat(2000),
    '300,000 characters': () => 'x'.repeat(300_000),
    '25 long strings': () => Array.from({ length: 25 }, () => 'x'.repeat(200_000)),
    '17 MB': () => 'x'.repeat(17_000_000),
    'a function that rejects': () => async () => fail(),
  }),
];

/**
 * Marks an argument that names a network address, a program or an amount of work: only inert values
 * replace it.
 */
export class Guarded {
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}

type Path = readonly string[];

/** Not what Skein itself returned, such as an agent: programs pass those on unchanged. */
const isLiteral = (value: unknown): value is Record<string, unknown> =>
  Array.isArray(value) ||
  (typeof value === 'object' &&
    value !== null &&
    Object.getPrototypeOf(value) === Object.prototype &&
    !('plan' in value && 'run' in value) &&
    !('name' in value && 'default' in value) &&
    !('compose' in value));

/** The arguments without their marks, and with the value at `path` replaced. */
export function argumentsOf(
  example: readonly unknown[],
  path: Path | null = null,
  replacement?: unknown,
): unknown[] {
  const build = (value: unknown, rest: Path | null): unknown => {
    if (rest?.length === 0) return replacement;
    if (value instanceof Guarded) return build(value.value, rest);
    if (!isLiteral(value)) return value;
    const entries = Object.entries(value).map(
      ([key, each]) => [key, build(each, rest?.[0] === key ? rest.slice(1) : null)] as const,
    );
    return Array.isArray(value) ? entries.map(([, each]) => each) : Object.fromEntries(entries);
  };
  return build(example, path) as unknown[];
}

/** Every position in the arguments, with the values that may replace it. */
function positionsOf(
  value: unknown,
  path: Path,
  isGuarded: boolean,
): { path: Path; values: readonly Hostile[] }[] {
  if (value instanceof Guarded) return positionsOf(value.value, path, true);
  const entries = isLiteral(value) && path.length < 4 ? Object.entries(value) : [];
  const below = entries.flatMap(([key, each]) => positionsOf(each, [...path, key], isGuarded));
  return path.length === 0 ? below : [{ path, values: isGuarded ? INERT : HOSTILE }, ...below];
}

/** Up to `count` calls, each the example with one position replaced. */
export function mutationsOf(example: readonly unknown[], count: number, random: Random) {
  const all = positionsOf(example, [], false).flatMap(({ path, values }) =>
    values.map((value) => ({ path, value })),
  );
  return Array.from({ length: Math.min(count, all.length) }, () => {
    const { path, value } = all.splice(random.below(all.length), 1)[0]!;
    return {
      label: `${path.join('.')} = ${value.label}`,
      make: () => argumentsOf(example, path, value.make()),
    };
  });
}
