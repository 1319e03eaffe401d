/**
 * Loads `.env` files into this process's environment. Variables that the process was started with
 * take precedence.
 */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { EncodingError, SAVE_AS_UTF8 } from '../../../core/kernel/decode-text.ts';
import { readText } from '../../shared/text-file.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';

/**
 * Matches `[export] NAME=VALUE [# comment]`. Its groups are the name, then the value in double
 * quotes, single quotes, backticks or no quotes. A quoted value may span lines. Node's `parseEnv`
 * is not used, because it skips a malformed line without a warning.
 */
const ASSIGNMENT =
  /[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=[^\S\n]*(?:"((?:\\"|[^"])*)"|'([^']*)'|`([^`]*)`|([^#\n]*))[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const LINE = /[^\n]*\n?/y;
const WARNINGS_MAX = 20;

/**
 * The variables that the previous call of `applyEnvFiles` set. A reload may change or remove them.
 */
const fromFiles = new Map<string, string>();
const warned = new Set<string>();

/**
 * Reads the `named` files, else the one in `SKEIN_ENV_FILE`, else `.env` if there is one. A later
 * file takes precedence. Returns the paths to watch.
 */
export function applyEnvFiles(named: readonly string[], cwd: string): Outcome<readonly string[]> {
  const configured = fromFiles.has('SKEIN_ENV_FILE') ? undefined : process.env.SKEIN_ENV_FILE;
  const isDefault = named.length === 0 && configured === undefined;
  const names = named.length > 0 ? named : configured === '' ? [] : [configured ?? '.env'];
  const paths = names.map((name) => resolve(cwd, name));
  const variables = new Map<string, string>();
  for (const path of paths) {
    try {
      // Skip the default file if it is missing or is a directory. Python's virtual environments are
      // often called `.env`.
      if (isDefault && (statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? true)) continue;
      for (const [name, value] of parse(readText(path), path)) variables.set(name, value);
    } catch (error) {
      if (error instanceof EncodingError) {
        return refuse({ kind: 'usage', what: error.what, next: SAVE_AS_UTF8 });
      }
      const what = `the environment file ${path} cannot be read: ${errorMessage(error)}`;
      if (!isDefault) {
        return refuse({ kind: 'missing', what, next: 'correct --env-file or SKEIN_ENV_FILE' });
      }
      warnOnce(what);
    }
  }
  for (const [name, value] of fromFiles) if (process.env[name] === value) delete process.env[name];
  fromFiles.clear();
  for (const [name, value] of variables) {
    if (process.env[name] !== undefined) continue;
    process.env[name] = value;
    fromFiles.set(name, value);
  }
  return { ok: true, value: paths };
}

/** Parses `NAME=VALUE` lines. Warnings never quote a value, because it may be a secret. */
function parse(text: string, path: string): [string, string][] {
  const entries: [string, string][] = [];
  let line = 1;
  let problems = 0;
  const warn = (what: string): void => {
    if ((problems += 1) <= WARNINGS_MAX) warnOnce(`line ${line} of ${path} ${what}`);
  };
  for (let at = 0; at < text.length;) {
    ASSIGNMENT.lastIndex = LINE.lastIndex = at;
    const [matched, name, doubleQuoted, singleQuoted, backquoted, unquoted] =
      ASSIGNMENT.exec(text) ?? LINE.exec(text)!;
    if (name !== undefined) {
      const value =
        doubleQuoted?.replaceAll('\\n', '\n') ?? singleQuoted ?? backquoted ?? unquoted!.trimEnd();
      if (/^["'`“‘]/.test(unquoted ?? '')) {
        warn(`has no matching straight quotes, so the quote is part of ${name}`);
      }
      entries.push([name, value]);
    } else if (!/^\s*(?:#|$)/.test(matched)) {
      warn('is ignored: it is not NAME=VALUE');
    }
    at += matched.length;
    line += matched.split('\n').length - 1;
  }
  if (problems > WARNINGS_MAX) {
    warnOnce(`${path} has ${problems - WARNINGS_MAX} more problems after those of the lines above`);
  }
  return entries;
}

function warnOnce(message: string): void {
  if (!warned.has(message)) process.emitWarning(message, 'SkeinWarning');
  warned.add(message);
}
