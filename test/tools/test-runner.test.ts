/**
 * The test runner, on a small project of its own: what it selects, what it prints at its end, and
 * how it continues.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, it } from 'vitest';
import { allowedSkips, reasonFor } from '../../tools/test/allowed-skips.ts';
import { SMOKE } from '../../tools/test/tiers.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

describe('npm test', () => {
  let project = '';
  const run = (ci: string, ...args: string[]): { code: number | null; lines: string[] } => {
    const env = { PATH: process.env.PATH!, NO_COLOR: '1', CI: ci };
    const result = spawnSync(process.execPath, ['tools/test.ts', ...args], {
      cwd: project,
      encoding: 'utf8',
      env,
    });
    return { code: result.status, lines: result.stdout.trimEnd().split('\n') };
  };
  beforeAll(() => {
    project = temporaryDirectory('tests');
    symlinkSync(join(root, 'node_modules'), join(project, 'node_modules'));
    const setUp = [
      'test/set-up.ts',
      'test/cpu-time.ts',
      'test/bundled-threads.ts',
      'test/leavings.ts',
      'test/seeds.ts',
      'test/timeouts.ts',
      'test/support/build.ts',
      'test/support/shared-servers.ts',
      'vitest.config.ts',
    ];
    for (const file of ['tools/test.ts', 'tools/test', ...setUp]) {
      cpSync(join(root, file), join(project, file), { recursive: true });
    }
    mkdirSync(join(project, 'src/runtime/embedded'), { recursive: true });
    // What every test is set up with checks no schema here.
    writeFileSync(join(project, 'src/runtime/embedded/schema-library.ts'), '');
    writeFileSync(join(project, 'tools/build.ts'), '');
    writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
    writeFileSync(
      join(project, 'test/allowed-skips.txt'),
      'geese > fly with pnpm # only where pnpm is installed\n',
    );
    writeFileSync(
      join(project, 'src/geese.test.ts'),
      `import { describe, expect, it } from 'vitest';
       describe('geese', () => {
         it('fly in formation', () => expect(1).toBe(1));
         it.skipIf(true)('fly with pnpm at night', () => {});
         it.skipIf(process.env.CI !== 'strict')('fly with bun at night', () => {});
       });`,
    );
  });

  it('ends with one plain line and names every skipped test before it', () => {
    const { code, lines } = run('');
    expect(lines.at(-1)).toBe('1 passed, 0 failed, 2 skipped');
    expect(lines).toContain(
      'skipped: geese > fly with pnpm at night (only where pnpm is installed)',
    );
    expect(lines.join('\n')).toContain(
      'skipped: geese > fly with bun at night (not in test/allowed-skips.txt',
    );
    expect(code).toBe(0);
  });

  it('fails in CI when a test is skipped that is not on the list, and only then', async ({
    annotate,
  }) => {
    await annotate('runs vitest twice in a project of its own');
    const { code, lines } = run('1');
    expect(code).toBe(1);
    expect(lines.at(-2)).toBe('FAILED src/geese.test.ts > geese > fly with bun at night (skipped)');
    expect(run('strict').code).toBe(0);
  });

  const failing = (files: Record<string, string>): string[] => {
    rmSync(join(project, 'test/failing'), { recursive: true, force: true });
    mkdirSync(join(project, 'test/failing'));
    for (const [name, body] of Object.entries(files)) {
      writeFileSync(
        join(project, `test/failing/${name}.test.ts`),
        `import { beforeAll, describe, expect, it } from 'vitest';\n${body}`,
      );
    }
    const { code, lines } = run('');
    expect(code).toBe(1);
    return lines;
  };

  it('ends with the names of what failed: tests, hooks, files, unhandled errors and crashed workers', () => {
    const lines = failing({
      wrong: "it('adds', () => expect(1 + 1).toBe(3));",
      hook: "describe('set', () => { beforeAll(() => { throw new Error('no'); }); it('up', () => {}); });",
      load: "throw new Error('no');",
      stray:
        "it('leaks', async () => { void Promise.reject(new Error('stray')); await new Promise((done) => setTimeout(done, 50)); });",
      crash:
        "it('dies', async () => { await new Promise((done) => setTimeout(done, 200)); process.kill(process.pid, 'SIGKILL'); });",
    });
    const last = lines.slice(
      lines.findIndex((line) => line.startsWith('FAILED ')),
      -1,
    );
    expect(last.filter((line) => !line.startsWith('FAILED '))).toEqual([]);
    expect(last).toEqual(
      expect.arrayContaining([
        'FAILED test/failing/wrong.test.ts > adds',
        'FAILED test/failing/hook.test.ts > set (a hook)',
        'FAILED test/failing/load.test.ts (loading or a hook)',
        'FAILED test/failing/stray.test.ts > leaks (unhandled error: stray)',
        'FAILED test/failing/crash.test.ts (did not finish)',
      ]),
    );
  });

  it('lists the processes of a test that timed out', () => {
    const file = join(project, 'test/waits.test.ts');
    writeFileSync(
      file,
      `import { spawn } from 'node:child_process';
       import { it } from 'vitest';
       it('waits', { timeout: 50 }, ({ onTestFinished }) => {
         const child = spawn('sleep', ['86']);
         onTestFinished(() => void child.kill());
         return new Promise(() => {});
       });`,
    );
    const { code, lines } = run('', 'test/waits.test.ts');
    rmSync(file);

    expect(code).toBe(1);
    expect(lines).toContainEqual(expect.stringMatching(/Active in this worker: .*ProcessWrap/));
    expect(lines).toContainEqual(expect.stringMatching(/\d+ +\d+ .* sleep 86$/));
  });

  it('names the running file when vitest itself dies', () => {
    const lines = failing({
      fatal: `import { existsSync, readFileSync } from 'node:fs';
        it('ends vitest', async () => {
          const noted = process.env.SKEIN_TEST_UNFINISHED;
          await expect.poll(() => existsSync(noted) && readFileSync(noted, 'utf8')).toContain('fatal');
          process.kill(process.ppid, 'SIGKILL');
          process.kill(process.pid, 'SIGKILL');
        });`,
    });
    expect(lines.slice(lines.indexOf('vitest ended early (SIGKILL)'))).toContain(
      'FAILED test/failing/fatal.test.ts (did not finish)',
    );
  });

  it('fails the smoke set if one of its tests did not run', () => {
    rmSync(join(project, 'test/failing'), { recursive: true, force: true });
    mkdirSync(join(project, 'test/cluster'));
    const [{ name }] = SMOKE.filter(({ file }) => file === 'test/cluster/example.test.ts');
    const tests = `import { it } from 'vitest';\nit('${name}', () => {});\nit('is not selected', () => { throw new Error(); });`;
    writeFileSync(join(project, 'test/cluster/example.test.ts'), tests);
    const { code, lines } = run('1', 'smoke');
    expect(code).toBe(1);
    expect(lines.at(-1)).toBe(`1 passed, ${SMOKE.length - 1} failed, 0 skipped`);
    expect(lines.at(-2)).toContain('(this smoke test did not run)');
  });

  it('continues an interrupted full run of a capability, unless the tree has changed', () => {
    spawnSync('git', ['init', '-q'], { cwd: project });
    mkdirSync(join(project, 'test/packed'));
    writeFileSync(join(project, '.gitignore'), 'node_modules\n.ci\n');
    const write = (name: string, body: string) =>
      writeFileSync(
        join(project, `test/packed/${name}.test.ts`),
        `import { existsSync, readFileSync, rmSync } from 'node:fs';\nimport { expect, it } from 'vitest';\nit('${name}', async () => {${body}});`,
      );
    write('passes', '');
    write('fails', 'expect(1).toBe(2);');
    write(
      'interrupts',
      `if (!existsSync('.ci/interrupt')) return;
       rmSync('.ci/interrupt');
       await expect.poll(() => readFileSync('.ci/progress', 'utf8')).toContain('passes');
       process.kill(process.ppid, 'SIGKILL');
       process.kill(process.pid, 'SIGKILL');`,
    );
    const interrupt = () => {
      writeFileSync(join(project, '.ci/interrupt'), '');
      expect(run('', 'full', 'surfaces').lines).toContain('vitest ended early (SIGKILL)');
    };

    interrupt();
    const continued = run('', 'full', 'surfaces');
    expect(continued.lines[0]).toBe('continuing an interrupted run: 1 of 3 files have passed');
    expect(continued.lines.slice(-2)).toEqual([
      'FAILED test/packed/fails.test.ts > fails',
      '1 passed, 1 failed, 0 skipped',
    ]);
    expect(continued.code).toBe(1);
    interrupt(); // the finished run has left no progress, so the interrupting file runs again
    write('fails', '');
    expect(run('', 'full', 'surfaces').lines.at(-1)).toBe('3 passed, 0 failed, 0 skipped');
  });

  it('runs the first case of a matrix in full, and all cases and the long chaos runs in interop', () => {
    mkdirSync(join(project, 'test/real'));
    const header = "import { it } from 'vitest';\n";
    const agents =
      "import { matrix } from '../seeds.ts';\nit.for(matrix([1, 2, 3]))('agent %s', () => {});";
    writeFileSync(join(project, 'test/real/agents.test.ts'), header + agents);
    writeFileSync(join(project, 'test/real/git.test.ts'), `${header}it('journey', () => {});`);
    writeFileSync(join(project, 'test/real/watch-team.test.ts'), `${header}it('chaos', () => {});`);

    expect(run('', 'full', 'runs', 'watch').lines.at(-1)).toBe('2 passed, 0 failed, 0 skipped');
    expect(run('', 'interop').lines.at(-1)).toBe('4 passed, 0 failed, 0 skipped');
    expect(run('', 'interop', 'memory').code).toBe(2);
    rmSync(join(project, 'test/real'), { recursive: true });
  });

  it('records the wall and CPU time of each file, and starts the slowest file first in the next run', () => {
    const folder = join(project, 'test/timed');
    mkdirSync(folder);
    const write = (name: string, body: string) =>
      writeFileSync(
        join(folder, `${name}.test.ts`),
        `import { execFileSync } from 'node:child_process';\nimport { appendFileSync } from 'node:fs';\nimport { it } from 'vitest';
         it('${name}', () => { appendFileSync('.ci/order', '${name} '); ${body} });`,
      );
    write(
      'long',
      "execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 1e6);']);",
    );
    write('short', `/* ${'a larger file '.repeat(20)} */`);
    const record = join(project, '.ci/durations/quick.json');

    const { lines } = run('', 'test/timed', '--maxWorkers=1');
    const { cpu, wall } = JSON.parse(readFileSync(record, 'utf8'))['test/timed/long.test.ts'];
    expect(wall).toBeGreaterThan(0);
    // Only Linux reports the programs' time.
    expect(cpu).toBeGreaterThanOrEqual(process.platform === 'linux' ? 1 : 0);
    expect(lines).toContainEqual(
      expect.stringMatching(/ s +[\d.]+ s {2}test\/timed\/long.test.ts$/),
    );

    writeFileSync(
      record,
      JSON.stringify({
        'test/timed/long.test.ts': { wall: 9 },
        'test/timed/short.test.ts': { wall: 1 },
      }),
    );
    run('', 'test/timed', '--maxWorkers=1');
    expect(readFileSync(join(project, '.ci/order'), 'utf8')).toBe('short long long short ');
    rmSync(folder, { recursive: true });
  });

  it('does not count a file with an unhandled error as passed when it continues', () => {
    rmSync(join(project, 'test/packed'), { recursive: true });
    mkdirSync(join(project, 'test/packed'));
    const leak =
      "void Promise.reject(new Error('stray')); await new Promise((done) => setTimeout(done, 50));";
    writeFileSync(
      join(project, 'test/packed/leaks.test.ts'),
      `import { it } from 'vitest';\nit('leaks', async () => {${leak}});`,
    );
    // Without `full`, the runner does not clear the progress at its end, as after an interruption.
    const progress = join(project, '.ci/leak-progress');
    writeFileSync(progress, '');
    const env = { PATH: process.env.PATH!, NO_COLOR: '1', SKEIN_TEST_PROGRESS: progress };
    const { stdout } = spawnSync(process.execPath, ['tools/test.ts', 'test/packed'], {
      cwd: project,
      encoding: 'utf8',
      env,
    });
    expect(stdout).toEqual(expect.stringContaining('unhandled error: stray'));
    expect(readFileSync(progress, 'utf8')).toBe('');
  });
});

describe('the list of allowed skips', () => {
  it('has a test name prefix and a reason on each line', () => {
    const allowed = allowedSkips('# a comment\n\nenvironments > with go # where go is installed\n');
    expect(reasonFor('environments > with go: tests are found', allowed)).toBe(
      'where go is installed',
    );
    expect(reasonFor('environments > with cargo', allowed)).toBeNull();
  });

  it('allows some skips only to an ordinary user', () => {
    const reason = (isRoot: boolean) =>
      reasonFor('agents > edit', allowedSkips('[not root] agents # needs root', isRoot));
    expect(reason(false)).toBe('needs root');
    expect(reason(true)).toBeNull();
  });

  it('refuses a line without a reason', () => {
    expect(() => allowedSkips('environments > with go')).toThrow('has no reason');
  });
});
