/**
 * Activates the project's Python environment for an agent, so that its shell runs the same tests as
 * the checks.
 */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { userPath } from './env.ts';
import { parentDirectory, projectFiles } from './install/files.ts';
import { editableHook } from './languages-editable.ts';
import { editableSites } from './languages.ts';
import {
  activation,
  conventionalEnvironment,
  createsEnvironment,
  pythonEnvironment,
} from './python-environment.ts';
import type { Env } from './query-tool.ts';

/**
 * Returns `variables` with those that activate the environment of the repository's root, or of its
 * only Python project. Unlike a check, an agent does not get the workspace on PYTHONPATH: its
 * packages could replace those of an agent written in Python.
 */
export async function withAgentPython(
  variables: Readonly<Record<string, string>>,
  {
    clone,
    source,
    setup,
    gitDirectory = join(clone, '.git'),
  }: {
    readonly clone: string;
    readonly source: string;
    readonly setup: string | null;
    readonly gitDirectory?: string;
  },
  env: Env = process.env,
): Promise<Readonly<Record<string, string>>> {
  const manifests = (await projectFiles(clone)).filter((path) =>
    /(?:^|\/)(?:pyproject\.toml|Pipfile)$/.test(path),
  );
  const projects = [...new Set(manifests.map(parentDirectory))];
  const directory = projects.length === 1 ? projects[0]! : '';
  const venv = createsEnvironment(setup)
    ? conventionalEnvironment(join(clone, directory))
    : await pythonEnvironment(source, directory, env);
  if (venv === null) return variables;
  // The hook is kept in `.git`, which the agent can read and which is no part of its change.
  const needsHook = (await editableSites(venv, source)).length > 0 && existsSync(gitDirectory);
  const hook = needsHook ? await editableHook(clone, source, gitDirectory) : null;
  return {
    ...activation(venv),
    PATH: [join(venv, 'bin'), userPath(env)].join(delimiter),
    ...variables,
    ...(hook === null
      ? {}
      : { PYTHONPATH: [hook, variables.PYTHONPATH ?? []].flat().join(delimiter) }),
  };
}
