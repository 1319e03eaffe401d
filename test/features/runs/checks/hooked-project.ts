/** A project in which a real test runner runs as a check. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseOutputSync } from '../../../../src/features/runs/checks/io/parse/index.ts';
import { runCheck } from '../../../../src/features/runs/checks/io/run.ts';
import { fileBlobs } from '../../../../src/runtime/embedded/blobs.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

export const COMPLETE = { unreached: [], gaps: [] };

export function hookedProject(files, { modules = '', bin = dirname(process.execPath) } = {}) {
  const top = temporaryDirectory('hooked');
  const directory = join(top, 'project');
  const write = (edits: Record<string, string>) => {
    for (const [path, text] of Object.entries(edits)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), text);
    }
  };
  write({ 'package.json': '{}', ...files });
  const copy = 'cp -al "$0" node_modules 2>/dev/null || cp -a "$0/." node_modules';
  if (modules !== '') execFileSync('sh', ['-c', copy, modules], { cwd: directory });

  let printed;
  const exec = ([program, ...args], { cwd, env }) => {
    printed = spawnSync(program, args, { cwd, env, timeout: 100_000 });
    return Promise.resolve({
      ...printed,
      ended: 'exited',
      exitCode: printed.status,
      truncated: false,
    });
  };
  const env = { HOME: top, PATH: `${bin}:${process.env.PATH}` };
  const options = { exec, env, blobs: fileBlobs(join(top, 'blobs')), sandbox: 'none', passEnv: [] };
  const checkout = { directory, source: directory, temp: join(top, "it's temp") };
  return {
    write,
    check: (command, fields = {}) =>
      runCheck(
        { name: 'test', kind: 'tests', command, directory: '', timeout: 100_000, ...fields },
        checkout,
        options,
      ),
    /** What the text readers find in the output of the last check. */
    fromText: () => parseOutputSync({ ...printed, directories: [directory], kind: 'tests' }),
  };
}
