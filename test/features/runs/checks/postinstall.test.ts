/** What `postinstall` and `setup:` write into the dependencies, through the CLI. */
import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { detectSandbox } from '../../../../src/runtime/embedded/supervisor/sandbox.ts';
import { type Project, scratchProject } from '../../../manual/examples.ts';

const isFull = (await detectSandbox()).mode === 'full';
const CLIENT = 'node_modules/orm/client';
const manifest = (postinstall: string, more = {}) =>
  JSON.stringify({ scripts: { postinstall }, ...more });

function project(config: object, files: Record<string, string> = {}): Project {
  const base = {
    '.gitignore': 'node_modules\n.venv\n',
    'package.json': '{}',
    schema: 'old\n',
    [CLIENT]: 'old\n',
  };
  return scratchProject({
    git: true,
    files: { ...base, 'skein.yaml': JSON.stringify(config), ...files },
  });
}

const skein = async (at: Project, args: string) =>
  JSON.parse((await at.run(`skein ${args} --evidence off`)).stdout);

function behavesInEveryMode(flags: string) {
  it("keeps the files that setup writes inside that tree's checkout", async () => {
    const inside =
      'test "$(cd node_modules/orm && pwd -P)" = "$(pwd -P)/node_modules/orm" && test ! -e node_modules/.cache/x';
    const once = `${inside} && test "$(cat ${CLIENT} "$VIRTUAL_ENV/data" | xargs)" = "old setup old setup"`;
    const at = project(
      { setup: `echo setup | tee -a ${CLIENT} "\${VIRTUAL_ENV:?}/data"`, checks: ['sh once'] },
      {
        once,
        '.venv/pyvenv.cfg': '',
        '.venv/bin/python': '',
        '.venv/data': 'old\n',
        'node_modules/.cache/x': '',
      },
    );
    const agent = `sh:sh once && echo agent >>${CLIENT} && echo text >"$SKEIN_TASK.md"`;
    const run = await skein(
      at,
      `run -m a -m b --agent '${agent}' --max-agents 1 --max-attempts 1 ${flags}`,
    );
    expect(run).toMatchObject({ landed: 2, baseline: { verdicts: [{ status: 'green' }] } });
    for (const path of [CLIENT, '.venv/data']) {
      expect(readFileSync(join(at.directory, path), 'utf8')).toBe('old\n');
    }
  });
}

describe('without a sandbox', { timeout: 120_000 }, () => {
  behavesInEveryMode('--no-sandbox');

  it('says that postinstall was not run, also from the cache', async () => {
    const at = project(
      { checks: [`grep old ${CLIENT}`] },
      { 'package.json': manifest(`cp schema ${CLIENT}`) },
    );
    at.write({ schema: 'new\n' });
    const notCompared = expect.stringContaining('postinstall of package.json was not run');
    for (const cached of [false, true]) {
      expect(await skein(at, 'check --no-sandbox')).toMatchObject({
        verdict: 'passed',
        verdicts: [{ cached, notCompared }],
      });
    }
  });
});

describe.skipIf(!isFull)('in a sandbox (full)', { timeout: 120_000 }, () => {
  behavesInEveryMode('');

  it('lets setup replace node_modules', async () => {
    const at = project({
      setup: 'rm -r node_modules && mkdir node_modules',
      checks: [`test ! -e ${CLIENT}`],
    });
    at.write({ schema: 'new\n' });
    expect(await skein(at, 'check')).toMatchObject({ verdict: 'passed' });
  });

  it('runs the postinstall of members after their dependencies, and of the root last', async () => {
    const at = project(
      { checks: [`test "$(xargs <${CLIENT})" = "old b a $(cat schema)"`] },
      {
        'package.json': manifest(`cat schema >>${CLIENT}`, { workspaces: ['a', 'b'] }),
        'a/package.json': manifest(`echo a >>../${CLIENT}`, {
          name: 'a',
          peerDependencies: { b: '*' },
        }),
        'b/package.json': manifest(`echo b >>../${CLIENT}`, { name: 'b' }),
        'example/package.json': manifest('false'),
      },
    );
    at.write({ schema: 'new\n' });
    const report = await skein(at, 'check');
    expect(report).toMatchObject({ verdict: 'passed', verdicts: [{ status: 'green' }] });
    expect(report.notes.join()).not.toContain('postinstall');
  });

  it('rejects a change that breaks postinstall, in a run and in skein check', async () => {
    const at = project({ checks: ['true'] }, { 'package.json': manifest('grep old schema') });
    const detail = expect.stringContaining('postinstall of package.json works without the change');
    const run = await skein(at, "run -m a --agent 'sh:echo new >schema' --max-attempts 1");
    expect(run.landed).toBe(0);
    expect(JSON.stringify(run.tasks)).toEqual(detail);
    at.write({ schema: 'new\n' });
    expect(await skein(at, 'check')).toMatchObject({
      verdict: 'rejected',
      violations: [{ detail }],
    });
  });

  it('holds a change that adds a failing postinstall, even if it may change dependencies', async () => {
    const at = project({ checks: ['true'] }, { next: manifest('exit 3') });
    const detail = expect.stringContaining(
      'postinstall of package.json is new, and failed offline (exit code 3)',
    );
    const run = await skein(
      at,
      "run -m a --agent 'sh:cp next package.json' --allow dependency --max-attempts 1",
    );
    expect(run.landed).toBe(0);
    expect(JSON.stringify(run.tasks)).toEqual(detail);
    at.write({ 'package.json': manifest('exit 3') });
    const held = await skein(at, 'check --allow dependency');
    expect(held).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'unusable-check', detail }],
    });
  });

  it.for(['check', 'run -m a --agent sh:true'])(
    'stops a running postinstall of skein %s at a halt',
    async (command) => {
      const mark = randomUUID();
      const at = project(
        { checks: ['true'] },
        { 'package.json': manifest('sh wait'), wait: `sh -c 'sleep 200; : ${mark}'` },
      );
      const isRunning = () =>
        spawnSync('sh', ['-c', 'cat /proc/[0-9]*/cmdline']).stdout.includes(mark);
      at.write({ schema: 'new\n' });
      const running = at.start(`exec skein ${command}`);
      await expect.poll(isRunning, { timeout: 60_000, interval: 250 }).toBe(true);
      await at.run('skein halt --reason test');
      expect((await running.ended).code).toBe(3);
      await expect.poll(isRunning, { timeout: 10_000 }).toBe(false);
    },
  );

  it('continues with intact packages if postinstall fails on the base too, and says so', async () => {
    const at = project(
      { checks: [`grep old ${CLIENT}`] },
      { 'package.json': manifest(`rm ${CLIENT}; echo no engine; exit 3`) },
    );
    const notCompared = expect.stringContaining('failed offline (exit code 3): no engine');
    const run = await skein(at, "run -m a --agent 'sh:echo new >schema'");
    expect(run).toMatchObject({
      landed: 1,
      tasks: [{ completion: expect.stringContaining('postinstall') }],
    });
    at.write({ schema: 'newer\n' });
    for (const cached of [false, true]) {
      expect(await skein(at, 'check')).toMatchObject({
        verdict: 'passed',
        verdicts: [{ cached, notCompared }],
      });
    }
  });

  it("gives an agent the generated code, and keeps postinstall's other writes out of its change", async () => {
    const at = project(
      { checks: ['true'] },
      { 'package.json': manifest(`echo fresh | tee ${CLIENT} schema extra`) },
    );
    await skein(at, `run -m a --agent 'sh:cp ${CLIENT} seen.md'`);
    expect(
      (await at.run('git diff --name-only HEAD skein/1; git show skein/1:seen.md')).stdout,
    ).toBe('seen.md\nfresh\n');
  });

  it("applies an edited patch to the package without the user's version of that patch", async () => {
    const patch = (text: string) =>
      `--- a/${CLIENT}\n+++ b/${CLIENT}\n@@ -1 +1 @@\n-original\n+${text}\n`;
    const apply = manifest('git apply -R --check patches/* || git apply patches/*');
    const at = project(
      { checks: ['true'] },
      { 'package.json': apply, 'patches/orm+1.0.0.patch': patch('old') },
    );
    const run = await skein(
      at,
      "run -m a --agent 'sh:sed -i s/+old/+new/ patches/*' --allow dependency --max-attempts 1",
    );
    expect(run).toMatchObject({
      landed: 1,
      tasks: [{ completion: expect.stringContaining('no regression') }],
    });
  });
});
