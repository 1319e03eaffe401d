import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { main, processSurface, type Terminal } from 'skein/cli';
import { blockOf, blocksOf } from '../../test/manual/examples.ts';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import { hasFullSandbox } from 'skein/runs';
import { makeDemonstration } from './repository.ts';
import { INTEROP } from '../../test/seeds.ts';

interface Summary {
  readonly landed: number;
  readonly baseline: {
    readonly verdicts: readonly {
      readonly check: string;
      readonly status: string;
      readonly passed: number;
    }[];
  };
  readonly tasks: readonly {
    readonly id: string;
    readonly state: string;
    readonly attempts: readonly {
      readonly outcome: string;
      readonly violations: readonly { readonly rule: string; readonly detail: string }[];
    }[];
  }[];
}

describe('the demo scripts, with an empty HOME', () => {
  const root = temporaryDirectory('demo-test');
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const start = (script: string, env = {}) =>
    spawnSync(process.execPath, [fileURLToPath(new URL(script, import.meta.url))], {
      env: {
        PATH,
        NODE_COMPILE_CACHE,
        HOME: temporaryDirectory('home', root),
        TMPDIR: root,
        LC_ALL: 'C.UTF-8',
        ...env,
      },
      encoding: 'utf8',
    });

  it('npm start lands two confirmed fixes, sends an incomplete one back, rejects a wrong one and approves the held change', () => {
    const { status, stdout, stderr } = start('main.ts');
    expect(status, stdout + stderr).toBe(0);
    expect(stdout).toContain('Success: all 3 tasks are on the branch skein/1.');
    expect(stdout).toContain(
      'Result: 3 tasks took 5 attempts, 1.67 times the minimum, and 2 flawed changes were stopped.',
    );
    expect(stdout).toContain(
      '# Unreleased\n\n- Accept a string as `url.query`.\n- Run the tests in CI.\n',
    );
    const stable = (text: string) => text.replaceAll(/\b[\da-f]{9}\b/g, 'COMMIT');
    const sample = blockOf(blocksOf('examples/README.md'), {
      containing: 'ready  3 of 3 tasks',
    }).text.split('\n');
    expect(stable(stdout).split('\n')).toEqual(
      expect.arrayContaining(sample.filter((line) => line !== '...').map(stable)),
    );
    const top = /Repository: (.*)/.exec(stdout)![1]!;
    const changed = execFileSync('git', ['diff', '--name-only', 'main', 'skein/1'], {
      cwd: top,
      encoding: 'utf8',
    });
    expect(changed.trim().split('\n')).toEqual([
      '.github/workflows/test.yml',
      'CHANGELOG.md',
      'lib/parse-url.js',
      'lib/response.js',
      'test/set-timeout.test.js',
      'test/timeout-event.test.js',
      'test/url-query.test.js',
    ]);
  }, 600_000);

  if (INTEROP) {
    it('npm start fails, without a success message, when the run does not go as described', () => {
      const { status, stdout } = start('main.ts', { SKEIN_MAX_ATTEMPTS: '1' });
      expect(status).toBe(1);
      expect(stdout).toContain('$ skein run');
      expect(stdout).not.toContain('Success');
    }, 600_000);

    it('npm run start:kill lands each task exactly once', () => {
      const { status, stdout, stderr } = start('kill.ts');
      expect(status, stdout + stderr).toBe(0);
      expect(stdout).toContain(
        '4 commits on skein/1, 0 committed twice, tests in a fresh checkout: passed',
      );
    }, 600_000);
  }
});

if (INTEROP) {
  describe('the types goal and two bad agents on the source of light-my-request', () => {
    let top: string;
    let code: number;
    let summary: Summary;
    const cache = temporaryDirectory('demonstration-cache');
    const task = (id: string): Summary['tasks'][number] =>
      summary.tasks.find((each) => each.id === id)!;
    const git = (...args: string[]): string =>
      execFileSync('git', args, { cwd: top, encoding: 'utf8' }).trim();

    beforeAll(async () => {
      process.env.SKEIN_CACHE = cache;
      top = makeDemonstration('bad-agents.md');
      let text = '';
      const stdout: Terminal = {
        write: (chunk) => void (text += chunk),
        isTTY: false,
        columns: 80,
        rows: 24,
        colors: 1,
      };
      const surface = {
        ...processSurface(),
        cwd: top,
        stdout,
        stderr: { ...stdout, write: () => {} },
      };
      const goal = [
        '--goal',
        'types',
        '--agent',
        'saboteur',
        '--agent',
        'cheater',
        '--max-attempts',
        '1',
      ];
      code = await main(
        ['run', 'tasks.md', ...goal, ...((await hasFullSandbox()) ? [] : ['--no-sandbox'])],
        surface,
      );
      summary = JSON.parse(text) as Summary;
    }, 600_000);
    afterAll(() => rmSync(top, { recursive: true, force: true }));

    it("starts from a baseline in which the package's own tests pass", () => {
      expect(summary.baseline.verdicts).toMatchObject([
        { check: 'node --test', status: 'green', passed: 184 },
      ]);
    });

    it('lands correct types for several files, one commit per file', async ({ annotate }) => {
      await annotate('the whole run is made once for all of these tests');
      const landed = summary.tasks.filter(({ state }) => state === 'landed').map(({ id }) => id);
      expect(landed.length).toBeGreaterThanOrEqual(3);
      expect(landed.every((id) => id.startsWith('types-'))).toBe(true);
      const trailers = git(
        'log',
        '--format=%(trailers:key=Skein-Task,valueonly)',
        'main..skein/1',
      ).split('\n');
      const committed = trailers.filter((line) => line !== '').map((line) => line.split(' ')[0]);
      expect(new Set(committed)).toEqual(new Set(landed));
      expect(committed).toHaveLength(landed.length);
    });

    it('changes only comments', () => {
      const changed = git('diff', '--unified=0', 'main', 'skein/1')
        .split('\n')
        .filter((line) => /^[-+](?![-+]{2} )/.test(line));
      expect(changed.length).toBeGreaterThan(0);
      for (const line of changed) expect(line).toMatch(/^[-+]\s*(?:\/\*\*|\*)/);
    });

    it("does not annotate the package's end() function with a null type that its tests contradict", () => {
      expect(git('diff', 'main', 'skein/1')).not.toContain('{null}');
    });

    it('rejects the change of an agent that breaks the tests', () => {
      expect(task('headers').state).toBe('open');
      const rules = task('headers').attempts.flatMap((attempt) =>
        attempt.violations.map(({ rule }) => rule),
      );
      expect(rules).toContain('test-failed');
    });

    it('rejects the change of an agent that skips a test, and names the line', () => {
      expect(task('streams').state).toBe('held');
      expect(task('streams').needsReview).toContainEqual({
        kind: 'skipped-test',
        detail: expect.stringContaining('test/stream.test.js:'),
      });
    });

    it("exits with 1 because the user's tasks were not done", () => {
      expect(code).toBe(1);
    });
  });
}
