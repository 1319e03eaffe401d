/** Renders the command table as terminal help. */
import { fileURLToPath } from 'node:url';
import { COMMON, type Flag, NO_SUBCOMMAND } from '../../shared/flags.ts';
import { type Style, wrap } from '../../shared/terminal.ts';
import type { Command, CommandGroup, Commands } from './command.ts';

const DOCS = new URL('../../../../docs/', import.meta.url);
/**
 * The column at which descriptions start: in the help of one command, and (below) in the short
 * overview.
 */
const LABEL_COLUMNS = 28;
const EVERYDAY_COLUMNS = 12;

/** The short list of everyday commands that `skein help` prints. It has no room for blank lines. */
export function overview(
  groups: readonly { readonly title: string; readonly names: readonly string[] }[],
  commands: Commands,
  style: Style,
): string[] {
  const rows = (names: readonly string[]): string[] =>
    names.flatMap((name) => row(style, name, commands[name]!.summary, EVERYDAY_COLUMNS));
  return [
    'Usage: skein <command> [arguments] [flags]',
    ...groups.flatMap(({ title, names }) => section(style, title, rows(names)).slice(1)),
    'skein help <command> shows flags and examples, skein help --all every command.',
  ];
}

/** The list of all commands that `skein help --all` prints. */
export function fullOverview(groups: readonly CommandGroup[], style: Style): string[] {
  const column =
    4 +
    Math.max(...groups.flatMap(({ commands }) => Object.keys(commands).map((name) => name.length)));
  return [
    ...wrap(
      style,
      'Skein runs agents on your tasks, within your limits, and proves what happened.',
      0,
    ),
    '',
    'Usage: skein <command> [arguments] [flags]',
    ...groups.flatMap(({ title, commands, forms = [] }) => {
      const entries = [
        ...Object.entries(commands).map(([name, { summary }]) => [name, summary] as const),
        ...forms,
      ];
      const groupColumn = Math.max(column, ...forms.map(([label]) => 4 + label.length));
      return section(
        style,
        title,
        entries.flatMap(([label, text]) => row(style, label, text, groupColumn)),
      );
    }),
    ...section(style, 'Get started', [
      "  skein run -m 'Fix the parser' --agent claude && skein land",
      '  skein init --fleet && skein up',
      '  skein console',
    ]),
    '',
    'Run skein help <command> for its flags and examples, or skein --version.',
    ...wrap(
      style,
      'Exit codes: 0 success, 1 work not done, 2 usage error, 3 stopped by a limit or policy, 4 missing prerequisite.',
      0,
    ),
    `Manual: ${manualPath('README.md')}`,
  ];
}

export function commandHelp(name: string, command: Command, style: Style): string[] {
  const {
    usage,
    summary,
    description,
    subcommands = [],
    flags,
    commonFlags = Object.keys(flags),
    examples,
    guide,
  } = command;
  const allFlags = { ...flags, ...COMMON };
  const otherFlags = Object.keys(allFlags).filter((long) => !commonFlags.includes(long));
  const paragraph = (text: string): string[] => ['', ...wrap(style, text, 2)];
  const flagRows = (long: string): string[] => {
    const flag = allFlags[long]!;
    return row(
      style,
      `${flag.short === undefined ? '    ' : ''}${flagLabel(long, flag)}`,
      flagHelp(flag),
      LABEL_COLUMNS,
    );
  };
  return [
    `skein ${name} ${usage}`.trimEnd(),
    ...paragraph(`${summary}.`),
    ...section(style, 'Common flags', commonFlags.flatMap(flagRows)),
    ...section(style, 'Description', description.flatMap(paragraph).slice(1)),
    ...section(
      style,
      'Subcommands',
      subcommands.flatMap(([label, text]) => row(style, label, text, LABEL_COLUMNS)),
    ),
    ...section(
      style,
      commonFlags.length === 0 ? 'Flags' : 'Other flags',
      otherFlags.flatMap(flagRows),
    ),
    ...section(
      style,
      'Examples',
      examples.flatMap(([line, explanation]) => [
        style.paint('dim', `  # ${explanation}`),
        `  ${line}`,
      ]),
    ),
    '',
    `Guide: ${manualPath(guide)}`,
  ];
}

/** Formats a flag's spellings and placeholder, such as `-a, --agent SPEC`. */
export function flagLabel(name: string, { short, value }: Flag): string {
  return `${short === undefined ? '' : `-${short}, `}--${name}${value === undefined ? '' : ` ${value}`}`;
}

/**
 * The allowed range of a flag's value as text, such as `1 to 64`. There are several ranges if
 * `acceptsIn` gives subcommands their own types. Empty unless the flag sets `showsRange`.
 */
export function rangeNotes({ showsRange, accepts, acceptsIn = {} }: Flag): string[] {
  if (showsRange !== true) return [];
  const ranges = [[NO_SUBCOMMAND, accepts] as const, ...Object.entries(acceptsIn)].flatMap(
    ([subcommand, type]) =>
      type?.range === undefined ? [] : [{ subcommand, text: type.range.join(' to ') }],
  );
  return ranges.map(({ subcommand, text }) =>
    ranges.length === 1 || subcommand === NO_SUBCOMMAND ? text : `${subcommand}: ${text}`,
  );
}

function flagHelp(flag: Flag): string {
  const notes = [
    ...rangeNotes(flag),
    ...(flag.multiple ? ['repeatable'] : []),
    ...(flag.default === undefined ? [] : [`default: ${flag.default}`]),
  ];
  return notes.length === 0 ? flag.help : `${flag.help} (${notes.join('; ')})`;
}

function section(style: Style, title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ['', style.paint('strong', `${title}:`), ...lines];
}

/** A label with its text beside it, or below it if the label is too long. */
function row(style: Style, label: string, text: string, column: number): string[] {
  const lead = `  ${label}`;
  const [first, ...rest] = wrap(style, text, column);
  return lead.length + 2 <= column
    ? [lead.padEnd(column) + first!.trimStart(), ...rest]
    : [lead, first!, ...rest];
}

function manualPath(page: string): string {
  const url = new URL(page, DOCS);
  return fileURLToPath(url) + url.hash;
}
