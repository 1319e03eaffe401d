/**
 * Loads hooks into the Python processes of a check. A Python that ignores PYTHONPATH, as with `-I`,
 * runs without them.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { writeSitecustomize } from '../../../workspace/io/environment/sitecustomize.ts';
import type { InstallHook } from './protocol.ts';
import { PYTHON_RUNNER_HOOKS } from './python-runners.ts';
import { shimPrograms } from './shims.ts';

const PROGRAMS = [
  'python',
  'python3',
  'pytest',
  'py.test',
  'django-admin',
  'uv',
  'poetry',
  'pdm',
  'pipenv',
  'which',
];

export const installPythonHook: InstallHook = (directory, events, runsAll) =>
  preloadInPython(
    directory,
    `EVENTS = ${JSON.stringify(events)}\nRUNS_ALL = ${runsAll ? 'True' : 'False'}${PYTHON_RUNNER_HOOKS}`,
  );

/**
 * Writes `code` to `directory`/hook, and returns shell commands after which Python 3.6 or later
 * runs it at startup.
 */
export async function preloadInPython(
  directory: string,
  code: string,
  aliases: string[] = [],
): Promise<string> {
  const hook = join(directory, 'hook');
  await mkdir(hook);
  await writeSitecustomize(hook, code);

  // A check may set its own PYTHONPATH, so the shims restore the hook.
  const prepend = `export PYTHONPATH=${singleQuoted(hook)}"\${PYTHONPATH:+:$PYTHONPATH}"`;
  const restore = `case "$PYTHONPATH:" in ${singleQuoted(hook)}:*) ;; *) ${prepend} ;; esac`;
  return `${prepend}; ${await shimPrograms(directory, [...PROGRAMS, ...aliases], restore)}`;
}
