/**
 * Validates the options and arguments of public functions. An error names the function, the option
 * and the value.
 */
/* oxlint-disable typescript/no-unnecessary-type-parameters -- `T` makes the compiler demand a rule for each option */
import { editDistance } from './edit-distance.ts';
import { InvalidOptionError, errorMessage } from './errors.ts';

/** Returns what is wrong with the value of the option `name`, or null. */
export type OptionRule = ((value: unknown, name: string) => string | null) & {
  readonly isRequired?: true;
};
/** One rule for each option of `T`, so that the compiler notices an option without a rule. */
export type OptionRules<T = Record<string, unknown>> = { readonly [K in keyof T]-?: OptionRule };

/**
 * Checks an options object. An option that is `undefined` counts as absent.
 *
 * @throws InvalidOptionError for an unknown, missing or invalid option.
 * @example
 * checkOptions<Options>('openThing', options, { name: is.required(is.text), retries: is.integer(0, 100) });
 */
export function checkOptions<T = Record<string, unknown>>(
  owner: string,
  options: unknown,
  rules: OptionRules<NoInfer<T>>,
): void {
  checkArgument(owner, '', options, shape(rules));
}

/**
 * Checks one positional argument; `undefined` passes only if the rule accepts it (see
 * `is.optional`).
 */
export function checkArgument(
  owner: string,
  name: string,
  value: unknown,
  check: OptionRule,
): void {
  let problem: string | null;
  try {
    problem = check(value, name);
  } catch (error) {
    throw new InvalidOptionError(
      `${owner}: ${label(name)} cannot be read (${errorMessage(error)})`,
      { cause: error },
    );
  }
  if (problem !== null) throw new InvalidOptionError(`${owner}: ${problem}`);
}

/** The longest delay that `setTimeout` accepts, about 24.8 days. */
export const TIMER_MS_MAX: number = 2 ** 31 - 1;

interface Rules {
  /** A rule from a predicate. `expected` completes "must be ...". */
  readonly rule: (expected: string, test: (value: unknown) => boolean) => OptionRule;
  readonly required: (rule: OptionRule) => OptionRule;
  /**
   * For positional arguments. In an options object every rule is optional unless it is `required`.
   */
  readonly optional: (rule: OptionRule) => OptionRule;
  readonly nullable: (rule: OptionRule) => OptionRule;
  /** For a value that is checked elsewhere. */
  readonly anything: OptionRule;
  readonly boolean: OptionRule;
  readonly string: OptionRule;
  /** A string that is not empty. */
  readonly text: OptionRule;
  /** A string that is not empty and has no NUL. */
  readonly path: OptionRule;
  readonly function: OptionRule;
  /** Any object but an array. */
  readonly object: OptionRule;
  readonly matching: (pattern: RegExp, expected: string) => OptionRule;
  readonly integer: (min: number, max?: number) => OptionRule;
  /** A finite number. */
  readonly number: (min: number, max?: number) => OptionRule;
  readonly oneOf: (...values: readonly (string | number | boolean)[]) => OptionRule;
  readonly listOf: (each: OptionRule, min?: number, max?: number) => OptionRule;
  readonly recordOf: (each: OptionRule) => OptionRule;
  /** A nested options object. */
  readonly shape: <T = Record<string, unknown>>(rules: OptionRules<NoInfer<T>>) => OptionRule;
}

const anObject = rule(
  'an object',
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
);

export const is: Rules = {
  rule,
  required: (inner) =>
    Object.assign((value: unknown, name: string) => inner(value, name), {
      isRequired: true as const,
    }),
  optional: (inner) => (value, name) => (value === undefined ? null : inner(value, name)),
  nullable: (inner) => (value, name) => (value === null ? null : inner(value, name)),
  anything: () => null,
  boolean: rule('true or false', (value) => typeof value === 'boolean'),
  string: rule('a string', (value) => typeof value === 'string'),
  text: rule('a non-empty string', (value) => typeof value === 'string' && value !== ''),
  path: rule(
    'a path',
    (value) => typeof value === 'string' && value !== '' && !value.includes('\0'),
  ),
  function: rule('a function', (value) => typeof value === 'function'),
  object: anObject,
  matching: (pattern, expected) =>
    rule(expected, (value) => typeof value === 'string' && pattern.test(value)),
  integer: (min, max = Infinity) => inRange('an integer', Number.isSafeInteger, min, max),
  number: (min, max = Infinity) => inRange('a number', Number.isFinite, min, max),
  oneOf: (...values) =>
    rule(`one of ${values.map(describeValue).join(', ')}`, (value) =>
      values.some((one) => one === value),
    ),
  listOf,
  recordOf: (each) => (value, name) =>
    anObject(value, name) ??
    firstProblem(Object.entries(value as object), ([key, one]) => each(one, `${name}.${key}`)),
  shape,
};

/**
 * Finds a "did you mean" suggestion: the closest known word, within an edit distance of a third of
 * `word`'s length. A known word that starts with `word` also counts as close. Returns null if there
 * is none.
 */
export function nearest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let least = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of known) {
    const distance =
      candidate.startsWith(word) && word.length >= 3 ? 1 : editDistance(word, candidate);
    if (distance < least) {
      best = candidate;
      least = distance;
    }
  }
  return best;
}

/** A short description of any value, for an error message. Calls none of the value's methods. */
export function describeValue(value: unknown): string {
  if (typeof value === 'string') {
    return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}…` : value);
  }
  if (typeof value === 'function') return 'a function';
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'object' && value !== null) {
    return Array.isArray(value) ? 'an array' : 'an object';
  }
  return String(value);
}

function rule(expected: string, test: (value: unknown) => boolean): OptionRule {
  return (value, name) =>
    test(value) ? null : `${label(name)} must be ${expected}, got ${describeValue(value)}`;
}

function inRange(
  kind: string,
  isKind: (value: unknown) => boolean,
  min: number,
  max: number,
): OptionRule {
  const range =
    max === Infinity ? (min === -Infinity ? '' : ` of at least ${min}`) : ` from ${min} to ${max}`;
  return rule(
    kind + range,
    (value) => isKind(value) && (value as number) >= min && (value as number) <= max,
  );
}

function listOf(each: OptionRule, min = 0, max = 1_000_000): OptionRule {
  return (value, name) => {
    if (!Array.isArray(value)) {
      return `${label(name)} must be an array, got ${describeValue(value)}`;
    }
    if (value.length < min || value.length > max) {
      return `${label(name)} must have ${value.length < min ? `at least ${min}` : `at most ${max}`} items, got ${value.length}`;
    }
    return firstProblem(value.entries(), ([i, one]) => each(one, `${name}[${i}]`));
  };
}

function shape(rules: OptionRules): OptionRule {
  const known = Object.keys(rules);
  return (value, name) => {
    const notObject = anObject(value, name);
    if (notObject !== null) return notObject;
    const options = value as Readonly<Record<string, unknown>>;
    const qualifiedName = (key: string): string => (name === '' ? key : `${name}.${key}`);
    const unknown = Object.keys(options).find(
      (key) => !Object.hasOwn(rules, key) && options[key] !== undefined,
    );
    if (unknown !== undefined) {
      const near = nearest(unknown, known);
      const advice =
        near === null ? `the options are ${known.join(', ')}` : `did you mean "${near}"?`;
      return `unknown option ${describeValue(qualifiedName(unknown))}; ${advice}`;
    }

    for (const key of known) {
      const check = rules[key]!;
      const option = options[key];
      if (option === undefined && check.isRequired === true) {
        return `${label(qualifiedName(key))} is required`;
      }
      const problem = option === undefined ? null : check(option, qualifiedName(key));
      if (problem !== null) return problem;
    }
    return null;
  };
}

function firstProblem<T>(items: Iterable<T>, check: (item: T) => string | null): string | null {
  for (const item of items) {
    const problem = check(item);
    if (problem !== null) return problem;
  }
  return null;
}

function label(name: string): string {
  return name === '' ? 'the options' : `"${name}"`;
}
