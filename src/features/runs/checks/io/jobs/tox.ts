/**
 * Reads the commands of tox's environments. tox would install each one first, so a step runs those
 * commands in the user's own.
 */
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { splitChain } from '../../../agents/io/split-words.ts';
import { table } from '../../../workspace/io/environment/install/files.ts';
import { readToml } from '../detection/projects.ts';
import type { Tree } from '../detection/tree.ts';
import { asList, asText, asTexts, type Variables } from './ci/translation.ts';
import { withoutLauncher } from './installs.ts';

interface Environment {
  readonly commands?: readonly string[];
  /** Lines such as `NAME = value`. */
  readonly variables?: readonly string[];
}

const INHERITS = /^\{\[testenv\]set_?env\}$/;
/** The key of the environment from which all others inherit. */
const BASE = '';

/** Returns the script that a step of one call of tox amounts to, or null if that cannot be read. */
export async function toxScript(
  { run, directory = '' }: work.JobStep,
  env: Variables,
  tree: Tree,
): Promise<string | null> {
  // The factor of a Python version selects the usual environments, however it is computed.
  const script = run.replace(/ -f py(?:[\d.]+|\$\([^()]*\))(?= |$)/, '');
  const [call = '', extra] = withoutLauncher(script).split(/ -- (.*)/);
  if (
    splitChain(script)?.length !== 1 ||
    !/^tox(?: |$)/.test(call) ||
    /[$]|--notest| -[cfm] /.test(call)
  ) {
    return null;
  }

  const environments = iniEnvironments(
    (await tree.readFile(posix.join(directory, 'tox.ini'))) ?? '',
  );
  const { tox } = table(
    (await readToml(await tree.readFile(posix.join(directory, 'pyproject.toml')))).tool,
  );
  for (const [name, settings] of [
    [BASE, table(tox).env_run_base] as const,
    ...Object.entries(table(table(tox).env)),
  ]) {
    const { commands, set_env: variables } = table(settings);
    environments.set(name, {
      ...environments.get(name),
      ...(Array.isArray(commands) && { commands: commands.map(tomlCommand) }),
      ...(variables !== undefined && {
        variables: Object.entries(table(variables)).map(
          ([key, value]) => `${key}=${asText(value) ?? ''}`,
        ),
      }),
    });
  }

  const names = (/ -e *["']?([\w,.-]+)/.exec(call)?.[1] ?? env.TOXENV ?? 'py').split(',');
  const scripts = names.map((name) => {
    const { commands = ['{}'], variables = [] } = {
      ...environments.get(BASE),
      ...environments.get(name),
    };
    const inherited = variables.flatMap((line) =>
      INHERITS.test(line) ? (environments.get(BASE)?.variables ?? []) : line,
    );
    return commands.length === 0
      ? []
      : [...inherited.flatMap((line) => exportLine(line, name)), ...commands];
  });
  const lines = [...new Map(scripts.map((each) => [each.join(), each])).values()]
    .flat()
    .map((line) =>
      line
        .replaceAll(
          /\{env:(\w+)(?::([^{}]*))?\}/g,
          (_, variable: string, fallback = '') =>
            `$(printenv ${variable} || echo ${shellWord(fallback)})`,
        )
        .replaceAll('{:}', ':')
        .replaceAll(/\{posargs(?::([^{}]*))?\}/g, (_, fallback?: string) => extra ?? fallback ?? '')
        .replaceAll(/\{(?:toxinidir|tox_root)\}/g, '.')
        .replaceAll(/\{env_?python\}/g, 'python')
        .replaceAll(/\{env_?tmp_?dir\}/g, '"$RUNNER_TEMP"')
        .trim(),
    );
  // Other substitutions, and lines for some factors only, need tox itself.
  return lines.length === 0 || lines.some((line) => /[{}]|^[\w!,.-]+: /.test(line))
    ? null
    : lines.join('\n');
}

/** A line may start with the factors for which it holds, such as `postgresql: `. */
function exportLine(line: string, environment: string): string[] {
  const [, factors, name, value = ''] = /^(?:([\w,.-]+): +)?(\w+) *= *(.*)$/.exec(line) ?? [];
  const applies = factors
    ?.split(',')
    .some((all) => all.split('-').every((factor) => environment.split('-').includes(factor)));
  if (name === undefined || applies === false) return [];
  // The program's own search path stays behind the project's.
  const rest = name.endsWith('PATH') ? `:$${name}` : '';
  return [
    `export ${name}="${value.replaceAll(/["$`\\]/g, '\\$&').replaceAll(/\{(?:toxinidir|tox_root)\}/g, '$PWD')}${rest}"`,
  ];
}

function iniEnvironments(ini: string): Map<string, Environment> {
  const found = new Map<string, Environment>();
  for (const section of ini.replaceAll('\r', '').split(/^(?=\[)/m)) {
    const [header, name = BASE] = /^\[testenv(?::([\w.-]+))?\]/.exec(section) ?? [];
    if (header === undefined) continue;
    // tox ignores the failure of a line that starts with a hyphen.
    const [commands, variables] = ['commands', 'set_?env'].map((key) =>
      new RegExp(String.raw`^${key}[ \t]*=(.*(?:\n[ \t].*)*)`, 'm')
        .exec(section)?.[1]
        ?.replaceAll(/\\\n\s*/g, '')
        .split('\n')
        .flatMap((line) => (/^\s*(?:[#-]|$)/.test(line) ? [] : line.trim())),
    );
    found.set(name, { ...(commands && { commands }), ...(variables && { variables }) });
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
