/**
 * Determines from a check's output whether its tests really ran and failed, or only failed because
 * code did not compile or a name was missing.
 */
import { baseName } from './core/screening/file-roles.ts';

/** Longer lines are probably data, and are truncated before matching. */
const LINE_CHARS_MAX = 1000;

const COMPILE_ERROR = [
  /\b(?:Syntax|Indentation|Import|ModuleNotFound)Error\b|\bERR_MODULE_NOT_FOUND\b|Cannot find module\b/,
  /\berror TS\d+:|^error(?:\[E\d+\]: |: could not compile)|\.go:\d+:\d+: |\[(?:build|setup) failed\]/,
  /COMPILATION ERROR|Compilation fail|\.(?:java|kt|scala|cs|cc?|cpp|swift):[\d:]+ (?:fatal )?error\b|undefined reference to/,
];
const MISSING_NAME = [
  /([\w$]+)\)? is not (?:a function|a constructor|defined)/,
  /(?:export named|has no attribute|does not have the attribute|cannot import name|NameError: name|keyword argument) ['"]([\w$]+)/,
  /(?:undefined (?:local variable or )?method [`']|uninitialized constant (?:\w+::)*)(\w+)/,
  /(?:Call to undefined \w+|NoSuchMethod\w+:) [^(]*?(\w+)\(/,
  /(\w+): (?:command )?not found/,
];
const MISSING_FILE =
  /Cannot find|No module named|No such file|not found|can't open|cannot (?:open|load)|Failed to (?:load|resolve)/i;

const truncatedLines = (output: string): string[] =>
  output.split('\n').map((line) => line.slice(0, LINE_CHARS_MAX));

export function hasCompileError(output: string): boolean {
  return truncatedLines(output).some((line) => COMPILE_ERROR.some((pattern) => pattern.test(line)));
}

/** Returns the functions, classes, attributes and parameters that the output reports as missing. */
export function missingNames(output: string): string[] {
  return [
    ...new Set(
      truncatedLines(output).flatMap((line) =>
        MISSING_NAME.flatMap((pattern) => pattern.exec(line)?.[1] ?? []),
      ),
    ),
  ];
}

/** Whether the output reports one of these source files, or its module, as missing. */
export function reportsMissingFile(output: string, paths: readonly string[]): boolean {
  const modules = paths.map((path) =>
    baseName(path.replace(/\/(?:index|__init__)\.\w+$/, '')).replace(/\.\w+$/, ''),
  );
  return truncatedLines(output).some(
    (line) =>
      MISSING_FILE.test(line) && line.split(/[^\w$-]+/).some((word) => modules.includes(word)),
  );
}
