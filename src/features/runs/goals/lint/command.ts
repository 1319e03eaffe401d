/**
 * Parses a repository's linter command into its program, options and paths. Options that only
 * affect output, fixing or caching are dropped.
 */
import { splitWords } from '../../agents/io/split-words.ts';

export interface LintCommand {
  readonly tool: ToolName;
  /** Environment variable assignments that precede the program. */
  readonly env: Readonly<Record<string, string>>;
  /** The subcommand and options, without paths, `--fix`, output formats and cache options. */
  readonly options: readonly string[];
  readonly paths: readonly string[];
}

export type ToolName =
  | 'eslint'
  | 'oxlint'
  | 'biome'
  | 'prettier'
  | 'standard'
  | 'semistandard'
  | 'ts-standard'
  | 'ruff'
  | 'ruff format'
  | 'black';

/** Each tool's options that take a value in the next word. */
const OPTIONS_WITH_VALUE: Readonly<Record<string, RegExp>> = {
  eslint:
    /^(?:-c|--config|--ext|--rulesdir|--plugin|--parser|--parser-options|--resolve-plugins-relative-to|--ignore-path|--ignore-pattern|--rule|--env|--global|--flag|--concurrency|--suppressions-location)$/,
  oxlint:
    /^(?:-c|--config|--tsconfig|-A|-W|-D|--allow|--warn|--deny|--ignore-path|--ignore-pattern|--threads)$/,
  biome:
    /^(?:--config-path|--max-diagnostics|--diagnostic-level|--only|--skip|--log-level|--stdin-file-path)$/,
  prettier:
    /^(?:--config|--ignore-path|--plugin|--parser|--log-level|--tab-width|--print-width|--trailing-comma|--end-of-line)$/,
  standard: /^(?:--parser|--plugin|--env|--global|--ext)$/,
  ruff: /^(?:--config|--select|--ignore|--extend-select|--extend-ignore|--exclude|--extend-exclude|--target-version|--line-length|--per-file-ignores)$/,
  black:
    /^(?:--config|-l|--line-length|-t|--target-version|--include|--exclude|--extend-exclude|--force-exclude|-W|--workers|--required-version)$/,
};
/**
 * Options to drop because they affect output, write files or use a cache. Those in
 * `DROPPED_WITH_VALUE` take a value in the next word, and those in `DROPPED_FLAGS` do not.
 */
const DROPPED_WITH_VALUE =
  /^(?:-f|--format|--formatter|-o|--output-file|--output-format|--cache-location|--cache-strategy|--cache-file|--max-warnings|--reporter|--fix-type)$/;
const DROPPED_FLAGS =
  /^(?:--fix|--fix-dry-run|--write|-w|--apply|--check|-c|-l|--list-different|--diff|--cache|--color|--no-color|--colors|-v|--verbose|--stats|--quiet-exit|(?:--format|--formatter|--output-format|--output-file|--cache-\w+|--max-warnings|--reporter|--fix-type)=.*)$/;

/** Returns null unless `command` is a plain invocation of one supported linter. */
export function lintCommand(command: string): LintCommand | null {
  if (/[|;&<>()`$\\\n]/.test(command)) return null;
  const words = splitWords(command) ?? [];
  const env: Record<string, string> = {};
  let at = 0;
  for (; at < words.length; at += 1) {
    const assigned = /^([A-Za-z_]\w*)=(.*)$/.exec(words[at]!);
    if (assigned !== null) env[assigned[1]!] = assigned[2]!;
    else if (!/^(?:cross-env|npx|env|--yes|-y|--no-install|--)$/.test(words[at]!)) break;
  }
  let name = (words[at] ?? '').replace(/^.*\//, '');
  let rest = words.slice(at + 1);
  const options: string[] = [];
  if (name === 'biome') {
    if (!/^(?:check|lint|format|ci)$/.test(rest[0] ?? '')) return null;
    options.push(rest[0] === 'ci' ? 'check' : rest[0]!);
    rest = rest.slice(1);
  } else if (name === 'ruff') {
    if (rest[0] === 'format') name = 'ruff format';
    else if (rest[0] !== 'check') return null;
    options.push(rest[0]);
    rest = rest.slice(1);
  } else if (!/^(?:eslint|oxlint|prettier|standard|semistandard|ts-standard|black)$/.test(name)) {
    return null;
  }
  if (
    name === 'prettier' &&
    !rest.some((word) => /^(?:-c|--check|-l|--list-different)$/.test(word))
  ) {
    return null;
  }
  const valued = OPTIONS_WITH_VALUE[name.replace(/^(?:semi|ts-)/, '').replace(' format', '')]!;
  const paths: string[] = [];
  for (let i = 0; i < rest.length; i += 1) {
    const word = rest[i]!;
    // `-c` names a config file for most tools, but means `--check` for prettier.
    if (valued.test(word) && !(name === 'prettier' && word === '-c')) {
      options.push(word, ...rest.slice((i += 1), i + 1));
    } else if (DROPPED_WITH_VALUE.test(word)) {
      i += 1;
    } else if (DROPPED_FLAGS.test(word)) {
      continue;
    } else if (word.startsWith('-')) {
      options.push(word);
    } else {
      paths.push(word);
    }
  }
  return { tool: name as ToolName, env, options, paths };
}
