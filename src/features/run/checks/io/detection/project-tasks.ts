/**
 * Extracts the commands behind the Python task runners tox and poe and the scripts of PDM and Pipenv, so that a CI step such as
 * `tox -e lint` can run without installing anything.
 */
import { posix } from 'node:path';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { table } from '../../../../../shared/workspace/environment/install/files.ts';
import { programArgs } from './script.ts';
import type { Tree } from './tree.ts';

/** Limits the number of poe tasks read, and with it the depth of references between them. */
const TASKS_MAX = 500;
/** The static-analysis environments that are selected when `tox` is run without an explicit list. */
const STATIC_ENVIRONMENT = /^(?:lint|style|typing|types?|typecheck|mypy|pyright|flake8|ruff|pep8)$/;

/** Returns null if the command does not start a task runner, or names no task that can be read. */
export async function taskCommands(command: string, directory: string, tree: Tree): Promise<string[] | null> {
  const [name, ...rest] = programArgs(command);
  if (name !== 'tox' && name !== 'poe') return null;
  const tools = table((await readToml(await tree.readFile(posix.join(directory, 'pyproject.toml')))).tool);
  if (name === 'poe') {
    const commands =
      rest.length === 1
        ? poeTask({ ref: rest[0] }, new Map(Object.entries(table(table(tools.poe).tasks)).slice(0, TASKS_MAX)))
        : [];
    return commands.length === 0 ? null : commands;
  }
  const environments = toxEnvironments((await tree.readFile(posix.join(directory, 'tox.ini'))) ?? '');
  for (const [environment, settings] of Object.entries(table(table(tools.tox).env))) {
    const commands = list(table(settings).commands).map((argv) => list(argv).filter((word) => typeof word === 'string'));
    environments.set(
      environment,
      commands.map((argv) => argv.map(shellWord).join(' ')),
    );
  }
  const named = /\s-e\s*([\w,.-]+)(?:\s|$)/.exec(command)?.[1]?.split(',');
  const chosen = named ?? [...environments.keys()].filter((environment) => STATIC_ENVIRONMENT.test(environment));
  const commands = chosen.flatMap((environment) => environments.get(environment) ?? []);
  return commands.length === 0 ? null : commands;
}

/** Returns the commands of the script that `pdm run NAME` or `pipenv run NAME` starts, or null if there is no such script. */
export async function managerScript(command: string, directory: string, tree: Tree): Promise<string[] | null> {
  const [, manager, name = ''] = /^(pdm|pipenv) run ([\w:.-]+)$/.exec(command) ?? [];
  if (manager === undefined) return null;
  const file = await readToml(await tree.readFile(posix.join(directory, manager === 'pdm' ? 'pyproject.toml' : 'Pipfile')));
  const scripts = table(manager === 'pdm' ? table(table(file.tool).pdm).scripts : file.scripts);
  const unvisited = new Map(Object.entries(scripts).slice(0, TASKS_MAX));
  const expand = (line: string): string[] => {
    const script = unvisited.get(line);
    if (!unvisited.delete(line)) return [line];
    const { cmd = script, shell = cmd, composite } = table(script);
    if (composite !== undefined) return list(composite).flatMap((each) => (typeof each === 'string' ? expand(each) : []));
    const words = list(shell).filter((word) => typeof word === 'string');
    return [typeof shell === 'string' ? shell : words.map(shellWord).join(' ')];
  };
  return unvisited.has(name) ? expand(name).map((line) => line.replaceAll(/\{args(?::([^{}]*))?\}/g, '$1').trim()) : null;
}

/** Parses a TOML file, or returns an empty table. */
export async function readToml(text: string | null): Promise<Readonly<Record<string, unknown>>> {
  try {
    return table((await import('smol-toml')).parse(text ?? ''));
  } catch {
    return {}; // the tools that read the file will report its syntax error
  }
}

/** Flattens a poe task into commands. In a sequence, a plain string names another task. Each task is followed only once. */
function poeTask(task: unknown, unvisited: Map<string, unknown>): string[] {
  if (typeof task === 'string') return [task];
  const { cmd, ref, sequence = task } = table(task);
  if (typeof cmd === 'string') return [cmd];
  if (typeof ref !== 'string') {
    return list(sequence).flatMap((item) => poeTask(typeof item === 'string' ? { ref: item } : item, unvisited));
  }
  const next = unvisited.get(ref);
  unvisited.delete(ref);
  return poeTask(next, unvisited);
}

/** Maps the name of each `[testenv:name]` section of a tox.ini to its commands. */
function toxEnvironments(ini: string): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const section of ini.replaceAll('\r', '').split(/^(?=\[)/m)) {
    const name = /^\[testenv:([\w.-]+)\]/.exec(section)?.[1];
    const commands = /^commands[ \t]*=(.*(?:\n[ \t].*)*)/m.exec(section)?.[1];
    if (name === undefined || commands === undefined) continue;
    const plain = commands.replaceAll(/\\\n\s*/g, '').replaceAll(/\{posargs(?::([^{}]*))?\}/g, '$1');
    found.set(
      name,
      plain.split('\n').flatMap((line) => (/^\s*(?:[#-]|$)/.test(line) ? [] : line.trim())),
    );
  }
  return found;
}

const list = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
