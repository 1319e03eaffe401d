/** Reads the commands of tox's environments. tox would install each one first, so a step runs those commands in the user's own. */
import { posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { splitChain } from '../../../../../shared/agents/split-words.ts';
import { table } from '../../../../../shared/workspace/environment/install/files.ts';
import { readToml } from '../detection/projects.ts';
import type { Tree } from '../detection/tree.ts';
import { asList, asTexts, type Variables } from './ci/translation.ts';
import { withoutLauncher } from './installs.ts';

/** The key of the environment from which all others inherit. */
const BASE = '';

/** Returns the script that a step of one call of tox amounts to, or null if that cannot be read. */
export async function toxScript({ run, directory = '' }: work.JobStep, env: Variables, tree: Tree): Promise<string | null> {
  // The factor of a Python version selects the usual environments, however it is computed.
  const script = run.replace(/ -f py(?:[\d.]+|\$\([^()]*\))(?= |$)/, '');
  const [call = '', extra] = withoutLauncher(script).split(/ -- (.*)/);
  if (splitChain(script)?.length !== 1 || !/^tox(?: |$)/.test(call) || /[$]|--notest| -[cfm] /.test(call)) return null;

  const environments = iniEnvironments((await tree.readFile(posix.join(directory, 'tox.ini'))) ?? '');
  const { tox } = table((await readToml(await tree.readFile(posix.join(directory, 'pyproject.toml')))).tool);
  for (const [name, settings] of [[BASE, table(tox).env_run_base] as const, ...Object.entries(table(table(tox).env))]) {
    const { commands } = table(settings);
    if (Array.isArray(commands)) environments.set(name, commands.map(tomlCommand));
  }

  const names = (/ -e *["']?([\w,.-]+)/.exec(call)?.[1] ?? env.TOXENV ?? 'py').split(',');
  const lines = [...new Set(names.flatMap((name) => environments.get(name) ?? environments.get(BASE) ?? '{}'))].map((line) =>
    line
      .replaceAll(/\{posargs(?::([^{}]*))?\}/g, (_, fallback?: string) => extra ?? fallback ?? '')
      .replaceAll(/\{(?:toxinidir|tox_root)\}/g, '.')
      .replaceAll(/\{env_?python\}/g, 'python')
      .replaceAll(/\{env_?tmp_?dir\}/g, '"$RUNNER_TEMP"')
      .trim(),
  );
  // Other substitutions, and lines for some factors only, need tox itself.
  return lines.length === 0 || lines.some((line) => /[{}]|^[\w!,.-]+: /.test(line)) ? null : lines.join('\n');
}

function iniEnvironments(ini: string): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const section of ini.replaceAll('\r', '').split(/^(?=\[)/m)) {
    const [header, name = BASE] = /^\[testenv(?::([\w.-]+))?\]/.exec(section) ?? [];
    const commands = /^commands[ \t]*=(.*(?:\n[ \t].*)*)/m.exec(section)?.[1];
    if (header === undefined || commands === undefined) continue;
    // tox ignores the failure of a line that starts with a hyphen.
    const lines = commands.replaceAll(/\\\n\s*/g, '').split('\n');
    found.set(
      name,
      lines.flatMap((line) => (/^\s*(?:[#-]|$)/.test(line) ? [] : line.trim())),
    );
  }
  return found;
}

function tomlCommand(words: unknown): string {
  const quoted = (word: string): string => (word.includes('{') ? word : shellWord(word));
  const text = (word: unknown): string => {
    if (typeof word === 'string') return quoted(word);
    const { replace, default: fallback } = table(word);
    return replace === 'posargs' ? `{posargs:${asTexts(fallback).map(quoted).join(' ')}}` : '{}';
  };
  return asList(words).map(text).join(' ');
}
