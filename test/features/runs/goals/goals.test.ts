import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { RunNews, RunView } from '../../../../src/entry/index.ts';
import { openRuns } from '../../../../src/entry/index.ts';
import { defineGoal } from '../../../../src/features/runs/goals/engine/goal-definition.ts';
import { pack as builtIn } from '../../../../src/features/runs/goals/index.ts';
import { blocksOf, scratchProject } from '../../../manual/examples.ts';
import { copyTools } from '../../../support/copy-tools.ts';
import { skein } from '../process.ts';
import { git, repository, request, runToEnd } from '../repositories.ts';
import { pack } from './tidy-lines/pack.ts';

it(
  'skein run without arguments runs the checks, fixes lint and finds a flaky test',
  { timeout: 600_000 },
  async () => {
    const top = repository('bare', {
      '.gitignore': 'node_modules\ncount\n',
      '.oxlintrc.json': JSON.stringify({ rules: { 'no-var': 'error' } }),
      'package.json': JSON.stringify({
        type: 'module',
        scripts: { lint: 'oxlint', test: 'node --test' },
      }),
      'name.js': 'var name = process.title;\nexport default name;\n',
      'flaky.test.js': `import assert from 'node:assert';
import { appendFileSync, statSync } from 'node:fs';
import test from 'node:test';
test('fails every second time', () => {
  appendFileSync('count', 'x');
  assert.equal(statSync('count').size % 2, 1);
});
`,
    });
    copyTools(join(top, 'node_modules'), { oxlint: 'oxlint' });

    const { code, out, document } = await skein(top, ['run']).ended;
    expect(code, out).toBe(0);
    expect(document.baseline.verdicts).toContainEqual(
      expect.objectContaining({ check: 'npm test', status: 'green' }),
    );
    expect(document.tasks.filter(({ goal }) => goal === 'fixable')).toMatchObject([
      { state: 'landed', verifiedBy: ['npm run lint'] },
    ]);
    expect(document.tasks.find(({ goal }) => goal === 'red').detail).toBe(
      'the check passes once you land the run',
    );
    expect(git(top, 'show', 'skein/1:name.js')).toBe(
      'const name = process.title;\nexport default name;',
    );
    const findings = document.probes.flatMap((probe) => probe.findings);
    expect(findings, out).toContainEqual(
      expect.objectContaining({ kind: 'flaky', path: 'flaky.test.js' }),
    );
    expect(git(top, 'status', '--porcelain')).toBe('');
  },
);

describe('a third-party goal that uses only the public types', () => {
  let top: string;
  let view: RunView;
  const news: RunNews[] = [];

  beforeAll(async () => {
    top = repository('goals', {
      'a.txt': 'one  \ntwo\nthree \n',
      'b.txt': 'clean\n',
      'gen.txt': '// @generated, do not edit\nx  \n',
    });
    const opened = await openRuns(top);
    if (!opened.ok) throw new Error(opened.problem.what);
    const prepared = await opened.value.prepare(
      request(top, { goals: ['tidy-lines'], packs: [pack], checks: [] }),
    );
    if (!prepared.ok) throw new Error(prepared.problem.what);
    const live = await opened.value.start(prepared.value);
    if (!live.ok) throw new Error(live.problem.what);
    live.value.onNews((each) => news.push(each));
    view = await live.value.ended;
  }, 60_000);

  it('probes source files and reports findings as they appear', () => {
    expect(news).toMatchObject([
      { kind: 'finding', probe: 'tidy-lines', finding: { title: 'a.txt: 2 lines end in blanks' } },
    ]);
    expect(view.probes).toMatchObject([
      {
        state: 'done',
        tasks: ['tidy-a-txt'],
        result: { measures: [{ name: 'blank-lines', value: 2 }] },
      },
    ]);
  });

  it('lands the change that fixes the most findings, and rejects the one that its judge refuses', () => {
    const [task] = view.tasks;
    expect(task).toMatchObject({ state: 'landed', spec: { given: false, goal: 'tidy-lines' } });
    expect(
      Object.fromEntries(task!.attempts.map(({ agent, outcome }) => [agent, outcome])),
    ).toEqual({
      'first-line': 'outscored',
      liar: 'refused',
      'all-lines': 'landed',
    });
    const lie = task!.attempts.find((attempt) => attempt.agent === 'liar')!;
    expect(lie.violations[0]).toEqual({
      rule: 'refused-by-judge',
      detail: 'words: a.txt:1 says something else now',
    });
    expect(git(top, 'show', 'skein/1:a.txt')).toBe('one\ntwo\nthree');
  });

  it('leaves generated files unchanged', () => {
    expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('a.txt');
  });
});

describe('docs/guides/goals.md', () => {
  const page = blocksOf('docs/guides/goals.md');

  it("loads the guide's example goal, with and without an argument", async () => {
    const project = scratchProject({ git: true, files: { 'a.txt': 'a  \n', 'b.md': 'b \n' } });
    project.write(page);
    const { code, stdout, stderr } = await project.run(
      'skein run --goal ./tidy-lines/pack.ts && skein run --goal "./tidy-lines/pack.ts .md"',
    );
    expect(code, stdout + stderr).toBe(0);
    expect(git(project.directory, 'diff', '--name-only', 'main', 'skein/1')).toBe('a.txt');
    expect(git(project.directory, 'diff', '--name-only', 'main', 'skein/2')).toBe('b.md');
    expect(git(project.directory, 'cat-file', '-s', 'skein/1:a.txt')).toBe('2');
  }, 120_000);

  it('shows a goal that is outside the repository, in /tmp, to the sandbox', async () => {
    const project = scratchProject({ git: true, files: { 'a.txt': 'a  \n' } });
    const outside = scratchProject({ files: page });
    const { code, stdout, stderr } = await project.run(
      `skein run --goal ${outside.directory}/tidy-lines/pack.ts`,
    );
    expect(code, stdout + stderr).toBe(0);
    expect(git(project.directory, 'diff', '--name-only', 'main', 'skein/1')).toBe('a.txt');
  }, 120_000);

  it('resolves an installed package from the repository, and explains one that ships TypeScript', async () => {
    const project = scratchProject({ git: true });
    project.write({
      'node_modules/@acme/goals/package.json':
        '{ "type": "module", "exports": { ".": { "import": "./a.js" }, "./ts": "./a.ts" } }',
      'node_modules/@acme/goals/a.js':
        "export default { name: 'a', description: 'a', plan: (s) => ({ notes: [`got ${s.argument}`] }) };",
      'node_modules/@acme/goals/a.ts': 'export default {};',
      'node_modules/typo/index.js': 'throw new Error("not named");',
    });
    expect((await project.run('skein plan --goal "@acme/goals#a x y"')).stdout).toContain(
      'got x y',
    );
    expect((await project.run('skein plan --goal @acme/goals/ts')).stdout).toContain(
      'publish the package as JavaScript',
    );
    const unknown = await project.run('skein plan --goal typos');
    expect(unknown.code).toBe(2);
    expect(JSON.parse(unknown.stdout).what).toBe('unknown goal "typos"');
  }, 120_000);
});

describe('a run that names goal programs at the paths of version 0.1.0', () => {
  it('starts its probes, agents, judges and services, and keeps the stored paths', async () => {
    const released = (program: string) =>
      `/nowhere/node_modules/skein/dist/apps/delegation/${program}.js`;
    const codemod = builtIn.goals.find(({ name }) => name === 'codemod')!;
    const goal = defineGoal({
      name: 'codemod',
      description: 'stored',
      async plan(scene) {
        const { probes, agents } = await codemod.plan(scene);
        // The probe of that version printed tasks whose judge is at the old path.
        const oldJudge = `sed 's|"judge":\\[[^]]*\\]|"judge":["node","${released('codemod/judge')}"]|'`;
        const service = 'test -S "$SKEIN_SERVICE_TYPES" && echo \'{"note":"service is up"}\'';
        return {
          probes: [
            {
              ...probes[0]!,
              argv: ['sh', '-c', `${service}; "$@" | ${oldJudge}`, 'sh', ...probes[0]!.argv],
            },
            { name: 'shape', argv: [process.execPath, released('health/shape')] },
          ],
          agents: [
            {
              ...agents[0]!,
              argv: [process.execPath, '/nowhere/apps/delegation/codemod/apply.ts'],
            },
          ],
          services: [{ name: 'types', argv: [process.execPath, released('types/service')] }],
        };
      },
    });
    const top = repository('released', {
      'a.js': 'old(1);\n',
      'rule.yml': 'id: rename\nlanguage: JavaScript\nrule:\n  pattern: old($A)\nfix: now($A)\n',
    });
    const { view } = await runToEnd(
      top,
      request(top, {
        goals: ['codemod rule.yml'],
        packs: [{ name: 'stored', goals: [goal] }],
        checks: [],
        wallTimeMs: 120_000,
      }),
    );
    expect(view.probes.map(({ state }) => state)).toEqual(['done', 'done']);
    expect(view.probes.flatMap(({ result }) => result!.notes)).toContain('service is up');
    expect(view.tasks).toMatchObject([
      { state: 'landed', spec: { judge: ['node', released('codemod/judge')] } },
    ]);
    expect(view.run.spec.services[0]!.argv[1]).toBe(released('types/service'));
    expect(git(top, 'show', 'skein/1:a.js')).toBe('now(1);');
  }, 180_000);
});
