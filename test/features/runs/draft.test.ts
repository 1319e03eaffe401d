/** `skein plan --from` with scripted agents. `test/real/draft.test.ts` has real agent programs. */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { until } from '../../support/poll.ts';
import { FIX, OWN_TEST, write } from './evidence/project.ts';
import { calls, endpoint, repliesWith } from './model-agent/endpoint.ts';
import { skein, runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

const VALID =
  '- [ ] Add a (id: a, claims: a.txt, checks: test -f a.txt)\n- [ ] Add b (id: b, needs: a, claims: b.txt)\n';
const CYCLE = '- [ ] Add a (id: a, needs: b)\n- [ ] Add b (id: b, needs: a)\n';

/** A repository whose agent `drafter` runs `script` and costs 0.25 USD an attempt. */
function project(script: string, files: Record<string, string> = {}) {
  const config =
    'checks: ["true"]\nagents:\n  drafter: { command: "sh draft.sh {files}", price: 0.25 }\n';
  const top = repository('draft', {
    'draft.sh': script,
    'valid.txt': VALID,
    'cycle.txt': CYCLE,
    'skein.yaml': config,
    ...files,
  });
  writeFileSync(join(top, 'SPEC.md'), 'Add the files a and b, für alle.\n');
  const args = ['plan', '--from', 'SPEC.md', '--agent', 'drafter'];
  const plan = async (...more: string[]) => {
    const { code, stdout } = await runInProcess(top, [...args, ...more]);
    return { code, ...JSON.parse(stdout) };
  };
  return { top, args, plan, read: (name: string) => readFileSync(join(top, name), 'utf8') };
}
afterEach(() => void vi.unstubAllEnvs());

it("returns a draft's errors to the agent and writes only the corrected, runnable task list", async () => {
  const { top, plan, read } = project(`
    echo spoiled > skein.yaml; git commit -qam spoiled
    case "$SKEIN_FAILURE" in *circular*) grep -q 'für alle' skein-spec.md && cp valid.txt "$1" ;; *) cp cycle.txt "$1" ;; esac`);
  const refs = git(top, 'for-each-ref');
  writeFileSync(join(top, 'SPEC.md'), Buffer.from('\uFEFFAdd a and b, für alle.\r\n', 'utf16le'));
  expect(await plan()).toMatchObject({
    code: 0,
    schema: 'skein.plan-draft.v1',
    ok: true,
    kept: null,
    attempts: 2,
    cost: { spent: 500_000, unknown: 0 },
    tasks: [
      { id: 'a', checks: ['test -f a.txt'] },
      { id: 'b', needs: ['a'] },
    ],
  });
  expect(read('tasks.md')).toBe(VALID);
  expect(git(top, 'status', '--short').trim().split('\n')).toEqual(['?? SPEC.md', '?? tasks.md']);
  expect(git(top, 'for-each-ref')).toEqual(refs);
  expect(readdirSync(join(top, '.skein/runs'))).toEqual([]);
  const run = await runInProcess(top, ['run', 'tasks.md', '--agent', 'touch {files}']);
  expect(run.code).toBe(0);
  expect(JSON.parse(run.stdout).landed).toBe(2);
});

it.each(['PLAN.md', 'tasks.md'])(
  'drafts tasks from the prose plan %s with the command that its refusal offers',
  async (name) => {
    const { top } = project('cp valid.txt "$1"', {
      [name]: '# Cards\n## Vision\nSell cards.\n## Future Ideas\nSell more.\n',
    });
    const refused = await runInProcess(top, ['run', name, '--agent', 'drafter']);
    expect(refused.code).toBe(4);
    const [, offered] = /skein (plan --from .*?) <agent>/.exec(refused.stdout + refused.stderr)!;
    const drafted = await runInProcess(top, [...offered!.split(' '), 'drafter']);
    expect(JSON.parse(drafted.stdout)).toMatchObject({
      ok: true,
      tasks: [{ id: 'a' }, { id: 'b' }],
    });
  },
);

it("runs a plan's steps in order, and gives the whole plan to each agent but to no commit", async () => {
  const plan =
    '# Cards\n## Step 1: Store\nAdd it.\n## Step 2: Redeem\nUse it.\n## Decisions\nUse cents.\n';
  const { top } = project('n=$(ls told-* | wc -l); printf %s "$SKEIN_PROMPT" > told-$((n))', {
    'PLAN.md': plan,
  });
  const run = await runInProcess(top, ['run', 'PLAN.md', '--agent', 'drafter']);
  expect(JSON.parse(run.stdout).landed).toBe(2);
  expect(git(top, 'show', 'skein/1:told-0')).toContain(plan);
  expect(git(top, 'show', 'skein/1:told-1')).toContain(
    'Task step-2-redeem is one part of the plan',
  );
  expect(git(top, 'log', 'skein/1')).not.toContain('Use cents');
});

it(
  'turns a repository with only a specification into a working project',
  { timeout: 600_000 },
  async () => {
    const top = repository('new-project', {
      'SPEC.md': 'A command that adds its arguments. A blank one is 0.\n',
    });
    git(top, 'config', 'user.name', 'Dev');
    git(top, 'config', 'user.email', 'dev@example.invalid');
    const tasks =
      '- [ ] Write the parser (id: parser)\n- [ ] Write the command (id: command, needs: parser)\n';
    const manifest = `${JSON.stringify({ type: 'module', scripts: { test: 'node --test' } })}\n`;
    const command =
      "import { parse } from './parse.js';\nconsole.log(process.argv.slice(2).map(parse).reduce((a, b) => a + b));\n";
    const script = join(top, '../agent.sh');
    writeFileSync(
      script,
      `if grep -qs 'adds its arguments' skein-spec.md; then ${write('"$1"', tasks)}
    elif [ -f parse.js ]; then ${write('add.js', command)}
    else ${write('package.json', manifest)}${FIX}${OWN_TEST}
    fi`,
    );
    const agent = `--agent=sh ${script} {files}`;
    const succeeds = async (...args: string[]) => {
      const { code, stdout } = await runInProcess(top, args);
      expect(code, stdout).toBe(0);
      return JSON.parse(stdout);
    };

    await succeeds('plan', '--from', 'SPEC.md', agent);
    const run = await succeeds('run', 'tasks.md', agent);
    const checked = {
      state: 'landed',
      verdicts: [{ check: 'npm test', status: 'green', passed: 1 }],
    };
    expect(run.tasks).toMatchObject([checked, checked]);

    // The tests that the run has introduced also guard the landing.
    writeFileSync(
      join(top, 'mine.test.js'),
      "import test from 'node:test';\ntest('mine', () => import('./missing.js'));\n",
    );
    git(top, 'add', 'mine.test.js');
    git(top, 'commit', '-qm', 'Add a test that the project fails');
    expect((await runInProcess(top, ['land', '--no-resolve'])).stdout).toContain('fail the checks');
    git(top, 'reset', '-q', '--hard', 'HEAD~');
    expect((await succeeds('land')).verdicts).toMatchObject(checked.verdicts);
    expect(
      execFileSync(process.execPath, ['add.js', '2', ' ', '3'], { cwd: top, encoding: 'utf8' }),
    ).toBe('5\n');
  },
);

it.for([
  ['a cycle', 'cp cycle.txt "$1"', /circular/],
  ['an unknown dependency', 'echo "- [ ] A (needs: nothing)" > "$1"', /nothing/],
  ['a claim outside the repository', 'echo "- [ ] A (claims: ../x)" > "$1"', /\.\.\/x/],
  ['a waived review', 'echo "- [ ] A (allow: ci)" > "$1"', /"allow", which only the user may set/],
  ['prose', 'echo "I cannot do that." > "$1"', /no open task/],
  ['a failed agent', 'cp valid.txt "$1"; exit 7', /exited with 7/],
  ['a secret', 'echo "- [ ] Use $MY_TOKEN" > "$1"', /secret/],
] as const)(
  'skein plan --from keeps a drafted task list that has %s, but reports failure',
  async ([, script, error]) => {
    const { top, plan } = project(script);
    vi.stubEnv('MY_TOKEN', 'tok-3f9a1c77e02b4d58');
    const result = await plan('--max-attempts', '1', '--pass-env', 'MY_TOKEN');
    expect(result).toMatchObject({
      code: 1,
      ok: false,
      file: null,
      tasks: [],
      problem: { details: [expect.stringMatching(error)] },
    });
    expect(readFileSync(result.kept, 'utf8')).not.toMatch(/^$|tok-3f9a/);
    expect(existsSync(join(top, 'tasks.md'))).toBe(false);
  },
);

it('skein plan --from does not read a drafted task list that is a link or a pipe', async () => {
  const { plan } = project(
    'if [ -L "$1" ]; then rm "$1"; mkfifo "$1"; else ln -s valid.txt "$1"; fi',
  );
  expect(await plan('--max-attempts', '2')).toMatchObject({ code: 1, attempts: 2, kept: null });
});

it('skein plan --from rejects bad input before the agent starts, and overwrites a file only when asked', async () => {
  const { top, plan, read } = project('cp valid.txt "$1"', {
    'tasks.md': 'mine',
    'empty.md': ' \n',
    'spec.pdf': '%PDF-1.7',
  });
  const refusal = async (...args: string[]) => {
    const { code, stdout } = await runInProcess(top, ['plan', ...args]);
    return `${code} ${JSON.parse(stdout).what}`;
  };
  const from = (spec: string, out = 'new.md') => [
    '--from',
    spec,
    '--out',
    out,
    '--agent',
    'drafter',
  ];
  expect(await refusal(...from('SPEC.md', 'tasks.md'))).toBe('2 tasks.md already exists');
  expect(await refusal(...from('SPEC.md', './SPEC.md'), '--force')).toMatch(
    /^2 .* is the specification itself/,
  );
  expect(await refusal(...from('SPEC.md', 'tasks.csv'))).toMatch(/^2 .* must end in/);
  expect(await refusal(...from('SPEC.md', 'no/tasks.md'))).toMatch(
    /^4 no\/tasks.md cannot be written/,
  );
  expect(await refusal(...from('none.md'))).toBe('4 the specification none.md does not exist');
  expect(await refusal(...from('empty.md'))).toBe('4 the specification empty.md is empty');
  expect(await refusal(...from('spec.pdf'))).toMatch(/^4 .* is not text/);
  expect(await refusal('--from', 'SPEC.md')).toMatch(/^2 drafting needs exactly one agent/);
  expect(await refusal(...from('SPEC.md'), '--senior', 'x')).toBe(
    '2 --from cannot be combined with --senior',
  );
  expect(await refusal('--force')).toBe('2 --out and --force need --from');
  expect(read('tasks.md')).toBe('mine');
  expect((await plan('--force')).code).toBe(0);
  expect(read('tasks.md')).toEqual(VALID);
});

it('drafting a task list stays within the cost limit, and counts towards the daily budget', async () => {
  const { plan } = project('cp cycle.txt "$1"');
  expect(await plan('--max-cost', '0.3')).toMatchObject({
    code: 3,
    attempts: 1,
    cost: { spent: 250_000 },
    kept: expect.any(String),
  });
  expect(await plan('--max-cost-day', '0.4')).toMatchObject({
    code: 3,
    what: expect.stringContaining('has 0.15 USD left'),
  });
});

it('a halt stops the drafting of a task list, which is still charged, and prevents a new draft from starting', async () => {
  const { top, args, plan } = project('cp cycle.txt "$1"; echo drafting; exec sleep 600');
  const drafting = skein(top, args);
  const runs = join(top, '.skein/runs');
  const hasBegun = () =>
    existsSync(runs) &&
    readdirSync(runs, { recursive: true, encoding: 'utf8' }).some(
      (file) =>
        file.includes('transcript') &&
        file.includes('.') &&
        readFileSync(join(runs, file), 'utf8').includes('drafting'),
    );
  await until(hasBegun, { what: 'the agent has written its draft', timeout: 60_000 });
  await runInProcess(top, ['halt', 'agent/drafter']);
  const { code, out } = await drafting.ended;
  expect(code).toBe(3);
  expect(JSON.parse(out)).toMatchObject({
    ok: false,
    attempts: 1,
    cost: { spent: 250_000 },
    kept: expect.any(String),
  });
  expect(await plan()).toMatchObject({
    code: 3,
    what: expect.stringContaining('nothing can start'),
  });
});

it('has a model agent draft a YAML file, and reports its tokens and cost', async () => {
  const yaml = 'tasks:\n  - { id: a, title: Add a }\n';
  const model = await endpoint(
    calls(['write', { path: 'skein-tasks.yaml', text: yaml }]),
    repliesWith('Done.'),
  );
  onTestFinished(() => model.close());
  const { top, read } = project('');
  vi.stubEnv('SKEIN_MODEL_BASE_URL', model.url);
  const agent = ['--agent', 'model:openai-compatible/test', '--model-price', '1/1'];
  const { code, stdout } = await runInProcess(top, [
    'plan',
    '--from',
    'SPEC.md',
    '--out',
    'plan.yaml',
    ...agent,
  ]);
  const { tokens, cost } = JSON.parse(stdout);
  expect(code, stdout).toBe(0);
  expect(tokens > 0, stdout).toBe(true);
  expect(cost.spent, stdout).toEqual(tokens);
  expect(read('plan.yaml')).toBe(yaml);
  expect(JSON.stringify(model.sent[0]!.body)).toContain('für alle');
});
