/** `docs/reference/cli.md`, from the command table. */
import { posix } from 'node:path';
import { COMMANDS, GROUPS } from '../../src/surfaces/cli/commands.ts';
import type { Command } from '../../src/surfaces/cli/help/command.ts';
import { flagLabel, rangeNotes } from '../../src/surfaces/cli/help/text.ts';
import { COMMON, type Flags, RUN } from '../../src/surfaces/shared/index.ts';
import { code, fenced, page, table } from './markdown.ts';

export function cliPage(): string {
  return page('Command-line reference', 'src/surfaces/cli/help/', [
    fenced(
      'text',
      'skein <command> [arguments] [flags]\nskein help [command | --all]\nskein --version',
    ),
    'Output is text on a terminal and [JSON](json-output.md) when piped; that page also lists the exit codes. A run can be named as `12`, `run/12` or `skein/12`. Arguments after `--` are never read as flags. Settings can also come from [environment variables](environment.md) and [`skein.yaml`](skein-yaml.md).',
    'Every command accepts these flags:',
    flagTable(COMMON),
    table(
      ['Purpose', 'Commands'],
      GROUPS.map(({ title, commands }) => [
        title,
        Object.keys(commands)
          .map((name) => `[${code(name)}](#skein-${name})`)
          .join(', '),
      ]),
    ),
    ...GROUPS.flatMap(({ title, commands, forms }) => [
      `## ${title}`,
      ...(forms === undefined
        ? []
        : [
            table(
              ['Form of another command', 'Description'],
              forms.map(([label, text]) => [code(`skein ${label}`), text]),
            ),
          ]),
      ...Object.entries(commands).flatMap(([name, command]) => commandSection(name, command)),
    ]),
  ]);
}

function commandSection(
  name: string,
  { usage, summary, description, subcommands, flags, examples, guide }: Command,
): string[] {
  const inherits =
    name !== 'run' && Object.entries(RUN).every(([long, flag]) => flags[long] === flag);
  const own = Object.fromEntries(
    Object.entries(flags).filter(([long]) => !inherits || !(long in RUN)),
  );
  const runOnly = Object.keys(COMMANDS.run!.flags).filter(
    (long) => !(long in RUN) && !(long in flags),
  );
  const link = posix.relative('reference', guide);
  return [
    `### skein ${name}`,
    `${summary}.${link === 'cli.md' ? '' : ` See [${posix.basename(guide).replace(/#.*/, '')}](${link}).`}`,
    fenced('text', `skein ${name} ${usage}`),
    ...description,
    ...(subcommands === undefined
      ? []
      : [
          table(
            ['Subcommand', 'Description'],
            subcommands.map(([label, text]) => [code(label), text]),
          ),
        ]),
    ...(Object.keys(own).length === 0 ? [] : [flagTable(own)]),
    ...(inherits
      ? [
          `Accepts the flags of [\`skein run\`](#skein-run), except ${runOnly.map((long) => code(`--${long}`)).join(' and ')}.`,
        ]
      : []),
    `<!-- tested by: test/surfaces/cli/help.test.ts -->\n${fenced('sh', examples.map(([line, why]) => `# ${why}\n${line}`).join('\n'))}`,
  ];
}

function flagTable(flags: Flags): string {
  return table(
    ['Flag', 'Description', 'Default'],
    Object.entries(flags).map(([name, flag]) => {
      const notes = [...rangeNotes(flag), ...(flag.multiple ? ['repeatable'] : [])];
      return [
        code(flagLabel(name, flag)),
        notes.length === 0 ? flag.help : `${flag.help} (${notes.join('; ')})`,
        flag.default ?? '',
      ];
    }),
  );
}
