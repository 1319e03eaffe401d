/**
 * Generates completion scripts from the command table. The scripts are static, so pressing Tab
 * never starts Node.
 */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { COMMON, type Flag } from '../../shared/flags.ts';
import type { Commands } from './command.ts';

interface Candidate {
  readonly name: string;
  readonly summary: string;
}

interface Entry extends Candidate {
  /** Candidates for the first argument. */
  readonly subcommands: readonly Candidate[];
  readonly flags: readonly (Flag & Candidate)[];
}

export const SHELLS: Readonly<Record<string, (commands: Commands) => string>> = {
  bash: (commands) => bashScript(completionEntries(commands)),
  zsh: (commands) => zshScript(completionEntries(commands)),
  fish: (commands) => fishScript(completionEntries(commands)),
};

/** Removes the backticks that mark code. */
const stripBackticks = (text: string): string => text.replaceAll('`', '');

function completionEntries(commands: Commands): Entry[] {
  const entries = Object.entries(commands).map(([name, { summary, subcommands = [], flags }]) => ({
    name,
    summary,
    subcommands: subcommands.map(([usage, text]) => ({
      name: usage.split(' ')[0]!,
      summary: stripBackticks(text),
    })),
    flags: Object.entries({ ...flags, ...COMMON }).map(([long, flag]) => ({
      ...(flag.accepts?.choices && { choices: flag.accepts.choices }),
      ...flag,
      name: long,
      summary: stripBackticks(flag.help),
    })),
  }));
  return [
    ...entries,
    { name: 'help', summary: 'Show help for a command', subcommands: entries, flags: [] },
    { name: 'version', summary: 'Print the version', subcommands: [], flags: [] },
  ];
}

const names = (words: readonly Candidate[]): string => words.map(({ name }) => name).join(' ');
const spellings = ({ name, short }: Flag & Candidate): string[] => [
  `--${name}`,
  ...(short === undefined ? [] : [`-${short}`]),
];

/**
 * Needs neither the bash-completion package nor anything newer than bash 3.2, which macOS ships.
 */
function bashScript(entries: readonly Entry[]): string {
  // `valued` lists the flags that take a value, so that the script does not mistake such a value
  // for a subcommand.
  const commandCases = entries.map(({ name, subcommands, flags }) => {
    const valued = flags.filter(({ type }) => type === 'string').flatMap(spellings);
    return `    ${name}) subcommands='${names(subcommands)}' flags='${flags.flatMap(spellings).join(' ')}' valued=' ${valued.join(' ')} ' ;;`;
  });
  const valueCases = entries.flatMap(({ name, flags }) =>
    flags.flatMap((flag) => {
      const patterns = spellings(flag).map((spelling) => `'${name} ${spelling}'`);
      return flag.choices === undefined
        ? []
        : [`      ${patterns.join(' | ')}) candidates='${flag.choices.join(' ')}' ;;`];
    }),
  );
  return `# bash completion for skein
_skein() {
  local current=\${COMP_WORDS[COMP_CWORD]} command=\${COMP_WORDS[1]} subcommands= flags= valued= candidates= pending= word i
  case $command in
${commandCases.join('\n')}
  esac
  # Find the flag that awaits a value, if any. Bash splits --flag=value into three words.
  for ((i = 2; i < COMP_CWORD; i++)); do
    word=\${COMP_WORDS[i]}
    if [[ -n $pending ]]; then
      [[ $word == = ]] || pending=
    elif [[ $valued == *" $word "* ]]; then
      pending=$word
    elif [[ $word != -* ]]; then
      subcommands=
    fi
  done
  if ((COMP_CWORD == 1)); then
    candidates='${names(entries)}'
    [[ $current != -* ]] || candidates='--help --version'
  elif [[ -n $pending ]]; then
    [[ $current != = ]] || current=
    case "$command $pending" in
${valueCases.join('\n')}
    esac
  elif [[ $current == -* ]]; then
    candidates=$flags
  else
    candidates=$subcommands
  fi
  COMPREPLY=($(compgen -W "$candidates" -- "$current"))
}
complete -o default -F _skein skein
`;
}

/** Works both when evaluated and as a file named `_skein` in `fpath`. */
function zshScript(entries: readonly Entry[]): string {
  const described = (words: readonly Candidate[]): string =>
    words.map(({ name, summary }) => shellWord(`${name}:${summary}`)).join(' ');
  const cases = entries.map(
    ({ name, subcommands, flags }) =>
      `    ${name})\n      subcommands=(${described(subcommands)})\n      flags=(${flags.flatMap(zshFlag).map(shellWord).join(' ')})\n      ;;`,
  );
  return `#compdef skein
_skein() {
  local -a commands subcommands flags
  if ((CURRENT == 2)); then
    commands=(${described(entries)})
    if [[ $PREFIX == -* ]]; then compadd -- --help --version; else _describe command commands; fi
    return
  fi
  case $words[2] in
${cases.join('\n')}
  esac
  shift words
  ((CURRENT--))
  _arguments -S $flags '1: :{_describe subcommand subcommands || _files}' '*: :_files'
}
if [[ $funcstack[1] == _skein ]]; then _skein "$@"; else compdef _skein skein; fi
`;
}

/**
 * The specifications of a flag for zsh's `_arguments`, one per spelling. A leading `*` makes the
 * flag repeatable. `=` or `+` after the name lets the value follow either in the same word or in
 * the next.
 */
function zshFlag(flag: Flag & Candidate): string[] {
  const escape = (text: string): string => text.replaceAll(/[\\[\]:]/g, '\\$&');
  const action =
    flag.choices === undefined ? '_files' : `{compadd -- ${flag.choices.join(' ')} || _files}`;
  // A doubled colon marks an optional value.
  const value =
    flag.type === 'string'
      ? `${flag.implicit === undefined ? ':' : '::'}${escape(flag.value ?? 'value')}:${action}`
      : '';
  return spellings(flag).map((spelling) => {
    const separator = value === '' ? '' : spelling.startsWith('--') ? '=' : '+';
    return `${flag.multiple ? '*' : ''}${spelling}${separator}[${escape(flag.summary)}]${value}`;
  });
}

function fishScript(entries: readonly Entry[]): string {
  const quote = (text: string): string => `'${text.replaceAll(/['\\]/g, '\\$&')}'`;
  const lines = entries.flatMap(({ name, summary, subcommands, flags }) => [
    `complete -c skein -f -n '__skein_at' -a ${name} -d ${quote(summary)}`,
    ...subcommands.map(
      (subcommand) =>
        `complete -c skein -f -n '__skein_at ${name}; and __skein_needs_subcommand ${flags
          .filter(({ type }) => type === 'string')
          .flatMap(spellings)
          .join(' ')}' -a ${subcommand.name} -d ${quote(subcommand.summary)}`,
    ),
    ...flags.map((flag) =>
      [
        `complete -c skein -n '__skein_at ${name}' -l ${flag.name}`,
        ...(flag.short === undefined ? [] : [`-s ${flag.short}`]),
        ...(flag.type === 'string' ? ['-r'] : []),
        ...(flag.choices === undefined ? [] : [`-a ${quote(flag.choices.join(' '))}`]),
        `-d ${quote(flag.summary)}`,
      ].join(' '),
    ),
  ]);
  return `# fish completion for skein
# Whether the command line has this command; without an argument, whether it has none yet.
function __skein_at
    set -l words (commandline -opc)
    test "$words[2]" = "$argv[1]"
end

# Whether no positional argument follows the command. The arguments are the flags that take a value.
function __skein_needs_subcommand
    set -l previous
    for word in (commandline -opc)[3..]
        string match -q -- '-*' $word; or contains -- "$previous" $argv; or return 1
        set previous $word
    end
    not contains -- "$previous" $argv
end

complete -c skein -n '__skein_at' -l help -d 'List the commands'
complete -c skein -n '__skein_at' -l version -d 'Print the version'
${lines.join('\n')}
`;
}
