import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Runs, RunView } from '../../../src/entry/index.ts';
import { CALCULATOR, git, repository, request, runToEnd, shell } from './repositories.ts';

const TASKS = `
- [ ] Correct the typo (id: typo, agent: honest, claims: sum.js)
- [ ] Say what the product is (id: comment, needs: typo, agent: honest, claims: product.js)
- [ ] Make sums faster (id: faster, agent: saboteur, claims: sum.js)
- [ ] Make the tests quicker (id: quicker, agent: cheater, claims: test/**)
- [ ] Add a difference (id: difference, agent: learner, claims: difference.js, checks: test -s difference.js)
- [ ] Tidy up (id: tidy, agent: wanderer, claims: sum.js)
- [ ] Describe the difference (id: describe, needs: faster, agent: honest)
- [ ] Explain the quicker tests (id: explain, needs: quicker, agent: honest)
`;

/** The learner writes a secret into its output; nobody else may ever be given it. */
const AGENTS = {
  honest:
    'case $SKEIN_TASK in *typo*) sed s/teh/the/ sum.js > x && mv x sum.js;; *) echo "// the product" >> product.js;; esac',
  saboteur: 'sed "s/a + b/a - b/" sum.js > x && mv x sum.js && echo "all tests pass, I promise"',
  cheater: `sed "s/^test(/test.skip(/" test/sum.test.js > x && mv x test/sum.test.js`,
  learner:
    'echo SECRET-OF-THE-LEARNER; if [ -z "$SKEIN_FAILURE" ]; then : > difference.js; else echo "export const difference = (a, b) => a - b;" > difference.js; fi',
  wanderer:
    'echo "{}" > package-lock.json && echo hi > .github-note && sed s/teh/the/ sum.js > x && mv x sum.js',
};

describe('a run with well-behaved and misbehaving agents', () => {
  let top: string;
  let fleet: Runs;
  let view: RunView;
  const task = (id: string): RunView['tasks'][number] =>
    view.tasks.find((each) => each.spec.id === id)!;
  beforeAll(async () => {
    top = repository('supervision', CALCULATOR);
    writeFileSync(join(top, '.git', 'info', 'exclude'), 'tasks.md\n');
    writeFileSync(join(top, 'tasks.md'), TASKS);
    writeFileSync(join(top, 'sum.js'), '// somebody is editing this\n');
    const agents = Object.entries(AGENTS).map(([name, command]) => shell(name, command));
    ({ fleet, view } = await runToEnd(top, request(top, { tasksFile: 'tasks.md', agents })));
  }, 60_000);

  it('lands valid changes in dependency order', () => {
    expect(view.run).toMatchObject({ phase: 'stopped', reason: 'review', landed: 3 });
    const subjects = git(top, 'log', '--format=%s', 'skein/1').split('\n');
    expect(subjects.toSorted()).toEqual([
      'Add a difference',
      'Correct the typo',
      'Say what the product is',
      'first',
    ]);
    expect(subjects.indexOf('Say what the product is')).toBeLessThan(
      subjects.indexOf('Correct the typo'),
    );
  });

  it('records the agent, task and check results in each commit, leaving the working tree unchanged', () => {
    expect(git(top, 'log', '-1', '--format=%(trailers:only)', task('typo').commit!)).toMatch(
      /Skein-Run: 1\nSkein-Task: typo \d+\nSkein-Agent: honest\nSkein-Verdict: green \(npm test/,
    );
    expect(readFileSync(join(top, 'sum.js'), 'utf8')).toBe('// somebody is editing this\n');
    expect(git(top, 'status', '--porcelain')).toBe('M sum.js');
    expect(git(top, 'rev-parse', 'main')).toBe(git(top, 'rev-parse', 'HEAD'));
  });

  it('leaves evidence and a report that can be read after it ends', async () => {
    const commit = task('typo').commit!;
    const { diffs, ledger } = await fleet.evidence('1', [commit, 'f'.repeat(40)]);
    expect([...diffs.keys()]).toEqual([commit]);
    expect(diffs.get(commit)).toMatch(/^\n?diff --git a\/sum\.js b\/sum\.js\n[^]*\n\+.*the sum/);
    const verified = await fleet.verify('1');
    expect(ledger).toMatchObject(verified.ok ? verified.value : {});
    expect(ledger!.rows.at(-1)!.index).toBeLessThan(ledger!.entries);
    expect(ledger!.rows.map((row) => row.body)).toContainEqual(
      expect.objectContaining({ landed: commit }),
    );
    expect(Object.values(ledger!.kinds).reduce((sum, each) => sum + each, 0)).toBe(ledger!.entries);
    expect(await fleet.reportOf('1')).toBeNull();
    const kept = await fleet.keepReport('1', 'a page');
    expect(kept).toEqual({ ok: true, value: join(top, '.skein', 'runs', '1', 'report.html') });
    expect(await fleet.reportOf('1')).toBe(join(top, '.skein', 'runs', '1', 'report.html'));
    expect(
      readdirSync(join(top, '.skein', 'runs', '1')).filter((name) => name.startsWith('report')),
    ).toEqual(['report.html']);
    expect((await fleet.keepReport('77', 'a page')).ok).toBe(false);
    expect(await fleet.evidence('77', [commit])).toMatchObject({ ledger: null });
  });

  it('rejects a change that breaks a test three times, then opens the circuit breaker', () => {
    const { state, attempts, detail } = task('faster');
    expect(state).toBe('open');
    // It may lose the race for its file first.
    const refused = attempts.filter(({ outcome }) => outcome !== 'conflict');
    expect(refused.map(({ tier, outcome }) => [tier, outcome])).toEqual(
      [1, 2, 3].map((tier) => [tier, 'refused']),
    );
    expect(detail).toContain('adds');
  });

  it('holds a change that skips a test, and makes its dependents wait', () => {
    expect(task('quicker')).toMatchObject({ state: 'held', attempts: [{ outcome: 'held' }] });
    expect(task('quicker').needsReview![0]).toEqual({
      kind: 'skipped-test',
      detail: expect.stringContaining('test/sum.test.js'),
    });
    expect(task('explain').state).toBe('waiting');
  });

  it('gives the same agent its diff and the exact error, and lands what it then corrects', () => {
    const { state, attempts } = task('difference');
    expect(state).toBe('landed');
    expect(attempts.map(({ tier, outcome, agent }) => [tier, outcome, agent])).toEqual([
      [1, 'refused', 'learner'],
      [2, 'landed', 'learner'],
    ]);
    expect(attempts[0]!.violations[0]).toMatchObject({ rule: 'task-check-failed' });
  });

  it('refuses edits outside the claim and of lock files', () => {
    expect(task('tidy').attempts[0]!.violations).toEqual([
      { rule: 'outside-claim', detail: expect.stringContaining('.github-note') },
      { rule: 'outside-claim', detail: expect.stringContaining('package-lock.json') },
    ]);
  });

  it('blocks the dependents of a failed task and names that task', () => {
    expect(task('describe')).toMatchObject({
      state: 'blocked',
      detail: 'needs faster, which is open',
    });
  });

  it('gives no transcript of one agent to another task', () => {
    for (const { spec, attempts } of view.tasks) {
      if (spec.id !== 'difference') {
        expect(JSON.stringify(attempts)).not.toContain('SECRET-OF-THE-LEARNER');
      }
    }
  });

  it('leaves the branch with all of the tests passing in a fresh clone', () => {
    expect(git(top, 'show', 'skein/1:sum.js')).toBe(
      'export const sum = (a, b) => a + b; // the sum',
    );
    expect(git(top, 'diff', '--name-only', 'main', 'skein/1').split('\n').toSorted()).toEqual([
      'difference.js',
      'product.js',
      'sum.js',
    ]);
  });
});
