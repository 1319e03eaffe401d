/** `skein flags`: lists, sets and resets the feature flags of a running fleet. */
import { createFleetClient } from '../../../../features/fleet/client/connect.ts';
import type { FlagStatus } from '../../../../features/fleet/index.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import { DECIMAL } from '../../../shared/flag-types.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { withFleet } from '../running-fleet.ts';

const BOOLEANS = new Map(
  Object.entries({ true: true, on: true, yes: true, false: false, off: false, no: false }),
);
/** The arguments of each subcommand. */
const FORMS = new Map([
  ['list', []],
  ['set', ['NAME', 'VALUE']],
  ['reset', ['NAME']],
]);

export async function flagsCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [action = 'list', name = '', argument = ''] = flags.words;
  const percent = flags.number('percent') ?? 100;
  const reason = flags.text('reason') ?? '';
  const mistake = findUsageError(action, flags);
  if (mistake !== null) {
    throw new ProblemError({ kind: 'usage', what: mistake, next: 'skein help flags' });
  }
  return withFleet('flags', flags, surface, async (connection, json) => {
    const client = createFleetClient(connection);
    if (action === 'reset') await client.resetFlag(name, { reason });
    if (action === 'set') {
      const flag = (await client.flags()).find((one) => one.name === name);
      await client.setFlag(name, parseFlagValue(argument, typeof flag?.default), {
        percent,
        reason,
      });
    }
    const shown = (await client.flags()).filter((flag) => action === 'list' || flag.name === name);
    emit(surface, json, { schema: 'skein.flags.v1', fleet: client.name, flags: shown }, () =>
      shown.length === 0
        ? [`the fleet ${client.name} has no flags: list them in fleet({ flags })`]
        : shown.flatMap(describe).map(clean),
    );
    return 0;
  });
}

function findUsageError(action: string, flags: Parsed): string | null {
  const form = FORMS.get(action);
  if (form === undefined) {
    return `skein flags has no subcommand "${action}": use list, set or reset`;
  }
  return flags.words.slice(1).length === form.length
    ? null
    : `expected: ${['skein flags', action, ...form].join(' ')}`;
}

/**
 * Converts an argument to the flag's type. An argument of another type stays text, so that the
 * fleet rejects it with the flag's own error.
 */
function parseFlagValue(argument: string, type: string): FlagStatus['default'] {
  if (type === 'boolean') return BOOLEANS.get(argument.toLowerCase()) ?? argument;
  return type === 'number' && DECIMAL.test(argument) ? Number(argument) : argument;
}

function describe({
  name,
  default: defaultValue,
  description,
  setting,
  ignored,
}: FlagStatus): string[] {
  const about = description === undefined ? [] : [`  ${description}`];
  const fallback = JSON.stringify(defaultValue);
  if (setting === null) return [`${name} = ${fallback} (default)`, ...about];
  const { percent, by, reason, at } = setting;
  const value = JSON.stringify(setting.value);
  const state = ignored
    ? `${fallback} (default), because the flag no longer accepts ${value}`
    : percent === 100
      ? `${value} (default: ${fallback})`
      : `${value} for ${percent} % of keys, else ${fallback} (default)`;
  return [
    `${name} = ${state}`,
    ...about,
    `  set by ${by} at ${new Date(at).toISOString()}${reason === '' ? '' : `: ${reason}`}`,
  ];
}
