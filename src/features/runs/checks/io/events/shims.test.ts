import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { withRunnerHooks } from './hooks.ts';

async function expectSameOutput(command) {
  const temp = temporaryDirectory('shims');
  writeFileSync(
    join(temp, 'pytest'),
    '#!/usr/bin/env python3\nimport sys\nprint(__name__, sys.argv)\n',
    { mode: 0o755 },
  );
  const env = { PATH: `${temp}:${process.env.PATH}` };
  const run = async (line) => execFileSync('/bin/sh', ['-c', line], { env, encoding: 'utf8' });

  const { result } = await withRunnerHooks({ kind: 'tests', command }, temp, run);
  expect(result).toBe(await run(command));
}

it('a shim on PATH still starts the real program if its caller has cleared the environment', async () => {
  await expectSameOutput('env -i "$(command -v node)" -p process.execPath');
});

it('`which` finds the real programs, not the shims that Skein puts on PATH', async () => {
  await expectSameOutput('which node pytest || true');
});

it.skipIf(spawnSync('pytest', ['--version']).status !== 0)(
  'lets Python run the script that was looked up (needs pytest) with `command -v pytest`, despite the shims on PATH',
  async () => {
    await expectSameOutput('python3 "$(command -v pytest)" -x');
  },
);
