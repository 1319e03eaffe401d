/**
 * Validates a goal (a module that finds work for a run) and its plan, both of which may come from
 * user code, and fills in the defaults.
 */
import { isRecord } from '../../../../core/kernel/copy.ts';
import { InvalidOptionError } from '../../../../core/kernel/errors.ts';
import { inspect } from 'node:util';
import { work } from '../../contracts/index.ts';
import { validatorLibrary } from '../../../../core/protocol/schemas/schema.ts';
import type { Goal, GoalDefinition, GoalPlan, GoalScene } from './goal-types.ts';
import { refuseRemovedOptions } from '../../../../platform/removed-options.ts';

type Fields = Readonly<Record<string, unknown>>;

const NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;
const LISTS: readonly string[] = ['probes', 'agents', 'checks', 'services', 'notes'];
const TIMEOUT_MS = 5 * 60_000;
const DESCRIPTION_MAX = 200; // the limit of `ProbeSpec.says`

/**
 * Creates a goal for `RunRequest.packs`. A module that is loaded with `--goal` can export the
 * definition itself.
 *
 * @throws TypeError if the name, the description or `plan` is missing or invalid. An invalid plan
 *   is reported when the run is prepared.
 * @example
 * const todo = defineGoal({
 *   name: 'todo',
 *   description: 'TODO comments',
 *   plan: () => ({ probes: [{ argv: [process.execPath, '/opt/goals/find-todo.mjs'] }] }),
 * });
 */
export function defineGoal(definition: GoalDefinition): Goal {
  return goalFrom(definition);
}

/** Like `defineGoal`, for a value of unknown shape. */
export function goalFrom(value: unknown): Goal {
  if (!isRecord(value)) {
    throw new InvalidOptionError(
      `a goal must be an object with name, description and plan, not ${formatValue(value)}`,
    );
  }
  refuseRemovedOptions('goal', 'goal', value);
  const { name, description, plan } = value;
  const runByDefault = value.runByDefault ?? false;
  if (typeof name !== 'string' || !NAME.test(name)) {
    throw new InvalidOptionError(
      `a goal's name must be 1 to 64 letters, digits, ".", "_" or "-", not ${formatValue(name)}`,
    );
  }
  if (
    typeof description !== 'string' ||
    description === '' ||
    description.length > DESCRIPTION_MAX
  ) {
    throw new InvalidOptionError(
      `goal ${name}: description must be a string of 1 to ${DESCRIPTION_MAX} characters, not ${formatValue(description)}`,
    );
  }
  if (typeof runByDefault !== 'boolean') {
    throw new InvalidOptionError(
      `goal ${name}: runByDefault must be a boolean, not ${formatValue(runByDefault)}`,
    );
  }
  if (typeof plan !== 'function') {
    throw new InvalidOptionError(`goal ${name}: plan must be a function, not ${formatValue(plan)}`);
  }
  return {
    name,
    description,
    runByDefault,
    async plan(scene) {
      const programs: unknown = await plan.call(value, scene);
      const unknown = Object.keys(isRecord(programs) ? programs : {}).find(
        (key) => !LISTS.includes(key),
      );
      if (unknown !== undefined) {
        throw new InvalidOptionError(
          `plan() returned the unknown field "${unknown}" (known: ${LISTS.join(', ')})`,
        );
      }
      return planFrom(programs, { name, description }, scene.argument);
    },
  };
}

/**
 * Returns a validated copy of what `plan()` returned, with defaults. Throws a TypeError that names
 * the invalid field.
 */
export function planFrom(
  value: unknown,
  goal: Pick<Goal, 'name' | 'description'>,
  argument: GoalScene['argument'],
): GoalPlan {
  if (!isRecord(value)) {
    throw new InvalidOptionError(
      `plan() must return an object such as { probes, agents }, not ${formatValue(value)}`,
    );
  }

  const { name, description } = goal;
  return {
    probes: readSpecs<work.ProbeSpec>(value, 'probes', work.ProbeSpec, () => ({
      name,
      goal: name,
      says: description,
      argument,
      timeout: TIMEOUT_MS,
      // By default a probe runs alongside the tasks (`first`), needs no full sandbox, and is not
      // cached (`keeps`).
      when: 'first',
      sandboxed: false,
      keeps: false,
    })),
    agents: readSpecs<work.AgentSpec>(value, 'agents', work.AgentSpec, () => ({
      kind: 'shell',
      resume: [],
      usage: 'none',
      passEnv: [],
      timeout: TIMEOUT_MS,
      attemptPrice: 0,
      network: false,
      // The agent works only on this goal's tasks.
      only: name,
    })),
    checks: readSpecs<work.CheckSpec>(value, 'checks', work.CheckSpec, ({ command }) => ({
      name: command,
      directory: '',
      kind: 'build',
      timeout: TIMEOUT_MS,
      source: `goal ${name}`,
    })),
    services: readSpecs<work.ServiceSpec>(value, 'services', work.ServiceSpec, () => ({})),
    notes: readArrayField(value, 'notes').map((note, index) => {
      if (typeof note !== 'string') {
        throw new InvalidOptionError(`notes[${index}] must be a string, not ${formatValue(note)}`);
      }
      return note;
    }),
  };
}

/**
 * Reads the array `plan[list]`, fills in the `defaults` of each entry, and validates it against
 * `schema`.
 */
function readSpecs<T>(
  plan: Fields,
  list: string,
  schema: { readonly properties: object },
  defaults: (given: Fields) => Fields,
): T[] {
  return readArrayField(plan, list).map((given, index) => {
    const at = `${list}[${index}]`;
    if (!isRecord(given)) {
      throw new InvalidOptionError(`${at} must be an object, not ${formatValue(given)}`);
    }
    const unknown = Object.keys(given).find((key) => !Object.hasOwn(schema.properties, key));
    if (unknown !== undefined) {
      throw new InvalidOptionError(
        `${at} has the unknown field "${unknown}" (known: ${Object.keys(schema.properties).join(', ')})`,
      );
    }
    const fields = [...Object.entries(defaults(given)), ...Object.entries(given)].filter(
      ([, field]) => field !== undefined,
    );
    const spec = Object.fromEntries(fields);
    const [error] = validatorLibrary().Errors(schema, spec)[1];
    if (error !== undefined) {
      throw new InvalidOptionError(
        `${at}${error.instancePath.replaceAll('/', '.')} ${error.message}`,
      );
    }
    return structuredClone(spec) as T;
  });
}

function readArrayField(plan: Fields, list: string): unknown[] {
  const value = plan[list] ?? [];
  if (!Array.isArray(value)) {
    throw new InvalidOptionError(`${list} must be an array, not ${formatValue(value)}`);
  }
  return Array.from(value as unknown[]); // turns holes into undefined
}

/** Returns the message of any value that user code threw. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : formatValue(error);
}

function formatValue(value: unknown): string {
  return inspect(value, {
    depth: 0,
    breakLength: Infinity,
    maxArrayLength: 3,
    maxStringLength: 80,
  });
}
