/** `docs/reference/cli.md`, from the command table. */
import { posix } from 'node:path';
import { COMMANDS, GROUPS } from '../../src/surfaces/cli/commands.ts';
import type { Command } from '../../src/surfaces/cli/help/command.ts';
import { flagLabel, rangeNotes } from '../../src/surfaces/cli/help/text.ts';
import { COMMON, type Flag } from '../../src/surfaces/shared/index.ts';
import { code, definition, list, page, table } from './markdown.ts';
import { sentences } from './summary.ts';

/** A flag that at least this many commands have is described at the top of the page. */
const SHARED_MIN = 10;
/** The sentences of a description that the page keeps: exit codes and the defaults of arguments. */
const KEY_FACT = /^(?:Exits with|The default is)|\(default: /;

export function cliPage(): string {
  const users = commandsByFlag();
  const shared = [...users].filter(([, names]) => names.length >= SHARED_MIN).map(([line]) => line);
  return page('Command-line reference', 'src/surfaces/cli/help/', [
    'This page lists every command and flag. `skein help COMMAND` adds a description and examples, `skein help --all` lists the commands, and `skein --version` prints the version.',
    'Output is text on a terminal and [JSON](json-output.md) when piped; that page also lists the exit codes. A run can be named as `12`, `run/12` or `skein/12`. Arguments after `--` are never read as flags. Flags take precedence over [environment variables](environment.md) and [`skein.yaml`](skein-yaml.md).',
    table(
      ['Purpose', 'Commands'],
      GROUPS.map(({ title, commands }) => [title, Object.keys(commands).map(linkTo).join(', ')]),
    ),
    '## Shared flags',
    'Every command accepts these:',
    list(Object.entries(COMMON).map(([long, flag]) => flagLine(long, flag))),
    'A command accepts those of the following that it lists as shared:',
    list(shared),
    ...GROUPS.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...Object.entries(commands).flatMap(([name, command]) =>
        commandSection(name, command, users),
      ),
    ]),
  ]);
}

/** For each description of a flag, the commands that have it, in the order of the page. */
function commandsByFlag(): Map<string, string[]> {
  const users = new Map<string, string[]>();
  for (const name of GROUPS.flatMap(({ commands }) => Object.keys(commands))) {
    for (const [long, flag] of Object.entries(COMMANDS[name]!.flags)) {
      const line = flagLine(long, flag);
      users.set(line, [...(users.get(line) ?? []), name]);
    }
  }
  return users;
}

function commandSection(
  name: string,
  { usage, summary, description, subcommands = [], flags, guide }: Command,
  users: ReadonlyMap<string, readonly string[]>,
): string[] {
  const { own = [], ...elsewhere } = Object.groupBy(Object.entries(flags), ([long, flag]) => {
    const names = users.get(flagLine(long, flag))!;
    if (names.length >= SHARED_MIN) return '[Shared](#shared-flags)';
    return names[0] === name ? 'own' : `As in ${linkTo(names[0]!)}`;
  });
  const lines = [
    ...subcommands.map(([label, text]) => definition(code(label), text)),
    ...own.map(([long, flag]) => flagLine(long, flag)),
    ...Object.entries(elsewhere).map(([place, group]) => {
      const names = group!.map(([long, { short }]) =>
        short === undefined ? `--${long}` : `-${short}, --${long}`,
      );
      return `${place}: ${names.map(code).join(', ')}`;
    }),
  ];

  const link = posix.relative('reference', guide);
  const more = link === 'cli.md' ? '' : ` See [${posix.parse(guide).name}](${link}).`;
  // The list below has the subcommands with their arguments.
  const form = subcommands.length > 5 ? 'SUBCOMMAND' : usage;
  const notes = description.flatMap(sentences).filter((sentence) => KEY_FACT.test(sentence));
  return [
    `### skein ${name}`,
    `${code(`skein ${name} ${form}`.trimEnd())}: ${[`${summary}.`, ...notes].join(' ')}${more}`,
    ...(lines.length === 0 ? [] : [list(lines)]),
  ];
}

function flagLine(long: string, flag: Flag): string {
  const notes = [...rangeNotes(flag), ...(flag.multiple ? ['repeatable'] : [])];
  const text = notes.length === 0 ? flag.help : `${flag.help} (${notes.join('; ')})`;
  return definition(code(flagLabel(long, flag)), text, flag.default);
}

function linkTo(command: string): string {
  return `[${code(command)}](#skein-${command})`;
}
