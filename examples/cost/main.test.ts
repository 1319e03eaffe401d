import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import { hasLlamaServer } from './llama-server.ts';
import { recordRun, withoutSharing } from './record-run.ts';
import { scriptedTasks, withQuickCheck } from './workload.ts';

describe('npm run start:cost', { timeout: 600_000 }, () => {
  const root = temporaryDirectory('cost-test');

  function expectSavings(PATH: string, label: string) {
    const main = fileURLToPath(new URL('main.ts', import.meta.url));
    const { NODE_COMPILE_CACHE } = process.env;
    const env = { PATH, NODE_COMPILE_CACHE, HOME: temporaryDirectory('home', root), TMPDIR: root };
    const { status, stdout, stderr } = spawnSync(process.execPath, [main], {
      env,
      encoding: 'utf8',
    });
    expect(status, stdout + stderr).toBe(0);
    const plain = stdout.replaceAll(/(?<=\d),/g, '');
    const rows = [...plain.matchAll(/^task-\d +(\d+) +(\d+)$/gm)].map((row) =>
      row.slice(1).map(Number),
    );
    const [first, ...later] = rows.map(([shared, unshared]) => unshared - shared);
    expect(Math.abs(first)).toBeLessThan(10);
    expect(later).toHaveLength(4);
    // The map has 24,000 characters.
    for (const saved of later) expect(saved).toBeGreaterThan(6_000);
    const [, shown, mean, picture] =
      /\n(.+): (\d+) prompt tokens a task instead of \d+ \(\d\d %\)\.\nOpen the picture: (.+)\n$/.exec(
        plain,
      );
    expect(readFileSync(picture, 'utf8').match(/no shared prefix/g)).toHaveLength(5);
    expect(shown).toBe(label);
    expect(Number(mean)).toBeCloseTo(rows.reduce((sum, [shared]) => sum + shared, 0) / 5, -1);
    return stdout;
  }

  function hideLlama(directory: string) {
    if (!existsSync(join(directory, 'llama-server'))) return directory;
    const links = temporaryDirectory('bin', root);
    for (const name of readdirSync(directory)) {
      if (name !== 'llama-server') symlinkSync(join(directory, name), join(links, name));
    }
    return links;
  }

  it.skipIf(!hasLlamaServer())(
    'measures that only the first task pays for the repository map (needs llama-server)',
    async ({ annotate }) => {
      await annotate('runs five tasks and two servers');
      expectSavings(process.env.PATH, 'Measured by llama.cpp');
    },
  );

  it('computes the prompt-cache savings when llama.cpp is missing, and says to install it to measure them', async ({
    annotate,
  }) => {
    await annotate('runs five tasks');
    const path = process.env.PATH.split(delimiter).map(hideLlama).join(delimiter);
    expect(expectSavings(path, 'Computed, not measured')).toContain('install llama.cpp');
  });

  it('uses as its baseline exactly the model requests that the agent sends with prompt sharing off', async ({
    annotate,
  }) => {
    await annotate('makes two runs');
    const tasks = scriptedTasks(() => 0, 1).map(withQuickCheck);
    const [shared] = await recordRun(tasks, {});
    const [unshared] = await recordRun(tasks, { share: false });
    expect(shared.requests).not.toEqual(unshared.requests);
    expect(shared.requests.map(withoutSharing)).toEqual(unshared.requests);
  });
});
