/**
 * The options that Skein has removed. A program that still passes one gets an error that says what
 * to write instead.
 */
import { checkArgument } from '../core/kernel/options.ts';

/**
 * For each kind of options object: the removed names, and the advice for each. A dot names a nested
 * option.
 */
const REMOVED = {
  agent: {
    takes: 'use "inputs"',
    says: 'use "outputs"',
    memory: 'use "state", with ctx.state and ctx.setState',
    once: 'use "atMostOnce"',
    atOnce: 'use "concurrency"',
    tries: 'use "maxAttempts"',
  },
  release: {
    next: 'use "canary"',
    'canary.edition': 'use "version"',
    'canary.costMax': 'use "maxFailurePercent"',
  },
  fleet: {
    takes: 'use "inputs"',
    says: 'use "outputs"',
    onSaid: 'use "onOutput"',
    home: 'pass it to open()',
    onFailed: 'pass "onEvent" to open(), and handle the event "crashed"',
    parseStoredInputs:
      'keep the contract compatible with open messages, which skein up --check verifies',
    deduplicateEmitted: 'to handle every message, remove "idempotency" from the contract',
    'memory.weighConfidence': "use trust: { model: 'uniform', trust: 1000 }",
  },
  open: { standby: 'delete it, because every node is active, also without NATS' },
  replay: { next: 'use "canary"' },
  memory: {
    federateUniversal: 'store what a federation must not get in another scope than "universal"',
  },
  goal: { says: 'use "description"', unasked: 'use "runByDefault"' },
  runRequest: {
    sandboxRequired:
      'delete it, because every run needs the full sandbox unless "sandbox" is false',
  },
} as const;

/**
 * Call this before `checkOptions`, which would only call the option unknown.
 *
 * @throws InvalidOptionError if `options` has a removed option.
 */
export function refuseRemovedOptions(
  owner: string,
  kind: keyof typeof REMOVED,
  options: unknown,
): void {
  checkArgument(owner, '', options, () => removedOptionProblem(kind, options));
}

/**
 * The same check, for use inside an `OptionRule`. Returns null if `options` has no removed option.
 */
export function removedOptionProblem(kind: keyof typeof REMOVED, options: unknown): string | null {
  const found = Object.entries(REMOVED[kind]).find(
    ([path]) => readPath(options, path) !== undefined,
  );
  return found === undefined ? null : `the option "${found[0]}" was removed: ${found[1]}`;
}

function readPath(options: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce((value, key): unknown => Reflect.get(Object(value) as object, key), options);
}
