/**
 * The public names that the source offers, as lines of the snapshot. Runs in the repository's root.
 */
import { readdirSync } from 'node:fs';
import { COMMANDS } from '../../src/surfaces/cli/commands.ts';
import { API_PREFIX } from '../../src/surfaces/http/route.ts';
import { ROUTES } from '../../src/surfaces/http/routes/index.ts';
import { USER_TOKEN_ROUTES } from '../../src/surfaces/http/user-tokens/routes.ts';
import { COMMON, type Flag } from '../../src/surfaces/shared/flags.ts';
import { exportedNames } from './exports.ts';

export async function offeredNames(): Promise<string[]> {
  return [
    ...(await exportedNames()),
    ...Object.keys(COMMANDS).flatMap(commandNames),
    // A client does not depend on the names of path parameters.
    ...[...ROUTES, ...USER_TOKEN_ROUTES].map(
      ({ method, path }) => `route ${method} ${API_PREFIX}${path.replaceAll(/:\w+/g, '{}')}`,
    ),
    ...readdirSync('schema').map((file) => `schema ${file}`),
  ];
}

function commandNames(name: string): string[] {
  const { subcommands = [], flags } = COMMANDS[name]!;
  const forms = Object.entries<Flag>({ ...COMMON, ...flags }).flatMap(([long, flag]) =>
    flagForms(long, flag),
  );
  return [
    `command ${name}`,
    ...subcommands.map(([usage]) => `command ${name} ${usage.split(' ')[0]!}`),
    ...forms.map((form) => `flag ${name} ${form}`),
  ];
}

/** Each way to write the flag, so that it may gain an optional value, but not a required one. */
function flagForms(long: string, { type, short, implicit }: Flag): string[] {
  const bare = short === undefined ? [`--${long}`] : [`--${long}`, `-${short}`];
  if (type === 'boolean') return bare;

  const withValue = bare.map((spelling) => `${spelling} VALUE`);
  return implicit === undefined ? withValue : [...bare, ...withValue];
}
