/**
 * What a run keeps of its start, and what outlasts `git clean -fdx`. The agent appends each paid
 * attempt to a meter of its own.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openRuns } from '../../../src/operations/repo/open.ts';
import { haltsIn, operatorKey } from '../../../src/platform/halt/halts.ts';
import { unwrap } from '../../../src/platform/problem.ts';
import { detectSandbox } from '../../../src/runtime/embedded/index.ts';
import { scratchProject } from '../../manual/examples.ts';

const RUN = 'skein run tasks.md --agent a --max-agents 1 --no-sandbox';
const ANOTHER = 'skein run -m another --agent a --no-sandbox';
const SLOW = { timeout: 300_000 };

function project({
  tasks = 3,
  price = 1,
  yaml = '',
  check = 'true',
  edit = 'echo note > note-$$.txt',
} = {}) {
  const settings = `checks: ["${check}"]\nevidence: off\nagents:\n  a: { command: sh agent.sh, price: ${price} }\n`;
  const at = scratchProject({
    git: true,
    files: {
      'tasks.md': Array.from(
        { length: tasks },
        (_, i) => `- [ ] Write note ${i} (id: t${i})\n`,
      ).join(''),
      'skein.yaml': settings + yaml,
      'same.txt': 'base\n',
      'agent.sh': `printf x >> "$METER"\n${edit}\n`,
    },
  });
  const meter = join(at.env.TMPDIR!, 'meter');
  writeFileSync(meter, '');
  const sh = async (command: string) => {
    const { code, stdout, stderr } = await at.run(command, {
      env: { METER: meter, SKEIN_PASS_ENV: 'METER' },
    });
    return { ...(stdout.startsWith('{') ? JSON.parse(stdout) : {}), code, stderr };
  };
  const configure = (more: string) => at.write({ 'skein.yaml': settings + more });
  return { at, sh, configure, billed: () => readFileSync(meter).length * price };
}

const nextStep = ({ exit }: { exit: { why: string } }) => /skein resume .*$/.exec(exit.why)![0];

describe("a run's cost limit and the daily budget", SLOW, () => {
  it('a daily budget leaves the default limit of a run as it is', async () => {
    const site = project({ price: 10 });
    const stopped = await site.sh(`${RUN} --max-cost-day 200`);
    expect(site.billed()).toBe(20);
    expect(stopped.limits).toMatchObject({ costMax: null, costDayMax: 200e6 });
    expect(nextStep(stopped)).toBe('skein resume 1 --max-cost 40 --yes');
  });

  it('each suggested command raises only the limits that were reached', async () => {
    const site = project();
    const first = await site.sh(`${RUN} --max-cost 2.5 --max-cost-day 1`);
    expect(first.exit.why).toContain('stopped by the daily budget of 1.00 USD');
    expect(nextStep(first)).toBe('skein resume 1 --max-cost-day 2 --yes');
    const second = await site.sh(nextStep(first));
    expect(site.billed()).toBe(2);
    expect(nextStep(second)).toBe('skein resume 1 --max-cost 5 --max-cost-day 4 --yes');
    expect(await site.sh(nextStep(second))).toMatchObject({ code: 0, landed: 3 });
  });

  it('a daily budget set by a flag also limits resume, reply, land and the library, despite skein.yaml and the environment', async () => {
    const site = project({
      tasks: 1,
      edit: 'echo $$ > same.txt',
      yaml: 'limits: { cost-day: 50 }\n',
    });
    await site.sh(`${RUN} --max-cost-day 1`);
    await site.sh('echo mine > same.txt && git add -A && git commit -qm mine');
    const what = expect.stringContaining('the daily budget of 1.00 USD');
    for (const command of [
      'skein resume 1 --max-cost 50 --yes',
      'SKEIN_MAX_COST_DAY=9 skein reply t0 -m more',
      'skein land 1',
    ]) {
      expect(await site.sh(command), command).toMatchObject({
        code: 3,
        what,
        next: expect.stringContaining('repeat the command with --max-cost-day 2'),
      });
    }
    const runs = unwrap(await openRuns(site.at.directory));
    expect(await runs.reply('1', 't0', 'more')).toMatchObject({ problem: { what } });
    expect(site.billed()).toBe(1);
    await site.sh('skein land 1 --max-cost-day 2');
    expect(site.billed()).toBe(2);
  });

  it("a landing that hits the run's limit prints the command to continue it", async () => {
    const site = project({ tasks: 1, edit: 'echo $$ > same.txt' });
    await site.sh(`${RUN} --max-cost 1`);
    await site.sh('echo mine > same.txt && git add -A && git commit -qm mine');
    const [next] = (await site.sh('skein land 1')).next.split('; or ');
    expect(next).toBe('skein resume 1 --max-cost 2 --yes');
    await site.sh(next);
    expect(site.billed()).toBe(2);
  });

  it('approving a change starts no agent to resolve its conflict once the daily budget is spent', async () => {
    const site = project({ tasks: 2, edit: 'echo $$ > same.txt', yaml: 'quarantine: 5\n' });
    await site.sh(`${RUN} --max-cost-day 2`);
    expect(await site.sh('skein approve 1 --all --yes')).toMatchObject({
      code: 3,
      next: 'skein resume 1 --max-cost-day 4',
    });
    expect(site.billed()).toBe(2);
  });

  it('a daily budget from skein.yaml follows that file', async () => {
    const site = project({ yaml: 'limits: { cost-day: 1 }\n' });
    await site.sh(RUN);
    site.configure('limits: { cost-day: 2 }\n');
    await site.sh('skein resume');
    expect(site.billed()).toBe(2);
    site.configure('');
    expect(await site.sh('skein resume')).toMatchObject({ code: 0, landed: 3 });
  });
});

describe('the other flags that a run was started with', SLOW, () => {
  it('fail-on counts a check that still fails, in every later command', async () => {
    const site = project({ tasks: 1, check: 'node --test', yaml: 'quarantine: 1\n' });
    site.at.write({
      'old.test.mjs':
        "import test from 'node:test';\ntest('passes', () => {});\ntest('fails', () => { throw new Error('old'); });\n",
    });
    await site.sh(`git add -A && git commit -qm red && ${RUN} --fail-on open`);
    const why = expect.stringContaining('(--fail-on open): node --test');
    expect(await site.sh('skein approve')).toMatchObject({
      code: 1,
      stderr: why,
      tasks: [{ state: 'landed' }],
    });
    expect(await site.sh('skein resume')).toMatchObject({ code: 1, exit: { why } });
    expect(await site.sh('skein land')).toMatchObject({
      code: 1,
      stderr: why,
      how: 'fast-forward',
    });
    expect((await site.sh('skein resume --fail-on none')).code).toBe(0);
    expect((await site.sh('skein land 1')).code).toBe(0);
  });

  it('fail-on accepts a check that a task has repaired', async () => {
    const site = project({ tasks: 1, check: 'test -e fixed', edit: 'echo yes > fixed' });
    site.at.write({ 'tasks.md': '- [ ] Fix it (repairs: test -e fixed)\n' });
    expect(await site.sh(`${RUN} --fail-on open`)).toMatchObject({ code: 0, landed: 1 });
  });

  it('resume lists the flags that it does not reapply', async () => {
    const site = project({ tasks: 1 });
    await site.sh(`${RUN} --listen 0 --record`);
    expect((await site.sh('skein resume')).notes[0]).toContain(
      'started with --listen, --record, which',
    );
    expect((await site.sh('skein resume --listen 0')).notes[0]).toContain(
      'started with --record, which',
    );
  });
});

describe('deleting the state directory with git clean -fdx', SLOW, () => {
  it("keeps the day's spending, which all working trees share and count once", async () => {
    const site = project({ tasks: 1 });
    await site.sh(
      `(${RUN}; skein runs drop 1 --force; ${ANOTHER}) >&2; git clean -qfdx; git worktree add -q "$TMPDIR/other"`,
    );
    const refused = { code: 3, what: expect.stringContaining('has 0.50 USD left') };
    expect(await site.sh(`${RUN} --max-cost-day 2.5`)).toMatchObject(refused);
    expect(await site.sh(`cd "$TMPDIR/other" && ${RUN} --max-cost-day 2.5`)).toMatchObject(refused);
  });

  it('stops a live run, whose spending counts and whose reservation is released', async () => {
    const site = project({ edit: 'sleep 100' });
    const running = site.sh(`${RUN} --max-cost-day 1.5`);
    await expect.poll(site.billed, SLOW).toBe(1);
    await site.sh('git clean -qfdx');
    expect((await running).code).not.toBe(0);
    expect((await site.sh(`${ANOTHER} --max-cost-day 1.5`)).what).toContain('has 0.50 USD left');
  });

  it.each(['.', '"$TMPDIR/other"'])(
    'keeps a halt in %s until it is lifted, and no longer',
    async (directory) => {
      const site = project({ tasks: 1 });
      await site.sh('git worktree add -q "$TMPDIR/other"');
      const afterClean = (command: string) =>
        site.sh(`cd ${directory} && git clean -qfdx && ${command}`);
      await afterClean('skein halt --reason stop >&2 && skein halt venue/x');
      for (const command of [RUN, 'echo x > x && skein check']) {
        expect(await afterClean(command), command).toMatchObject({
          code: 3,
          what: expect.stringContaining('HALTED'),
        });
      }
      expect(JSON.stringify(await afterClean('skein status'))).toContain('halt/1');
      expect((await afterClean('skein resume halt/1 --yes')).code).toBe(0);
      expect((await afterClean('skein halt --list')).halts).toMatchObject([{ id: 'halt/2' }]);
      await afterClean('skein resume halt/2 --yes');
      expect((await afterClean('skein halt --list')).halts).toEqual([]);
      expect(existsSync(join(site.at.directory, '.git/skein/operator.seed'))).toBe(false);
    },
  );

  it('keeps the named operators, who alone can lift a halt', async () => {
    const site = project();
    const key = join(site.at.env.TMPDIR!, 'risk.seed');
    const halts = haltsIn(join(site.at.directory, '.skein'));
    unwrap(
      await halts.setOperators(
        { signers: [{ role: 'risk', publicKey: unwrap(operatorKey(key)) }], resumeNeeds: 1 },
        null,
      ),
    );
    const { id } = await site.sh('git clean -qfdx && skein halt && git clean -qfdx');
    expect((await halts.resume(id, '', null)).ok).toBe(false);
    expect((await halts.resume(id, '', key)).ok).toBe(true);
  });

  it('lets no run start while the backup of the halt file in .git is corrupt', async () => {
    const site = project({ tasks: 1 });
    await site.sh('skein halt && git clean -qfdx && echo { > .git/skein/halts.json');
    for (const command of [RUN, ANOTHER]) {
      expect(await site.sh(command)).toMatchObject({
        code: 4,
        what: expect.stringContaining('halts.json is unreadable'),
      });
    }
    rmSync(join(site.at.directory, '.git/skein/halts.json'));
    expect((await site.sh(RUN)).code).toBe(0);
  });

  it("spares the backup of the operator's key in .git, which the full sandbox hides from agents", async () => {
    const site = project({ tasks: 1 });
    const git = join(site.at.directory, '.git');
    await site.sh('skein halt venue/x');
    expect(existsSync(join(git, 'skein/operator.seed'))).toBe(true);
    site.at.write({
      'agent.sh': `test -e ${git}/HEAD && test ! -e ${git}/skein/operator.seed && echo hidden > note\n`,
    });
    const { landed } = await site.sh(
      'git commit -qam agent && skein run tasks.md --agent a --max-attempts 1',
    );
    expect(landed).toBe((await detectSandbox()).mode === 'full' ? 1 : 0);
  });
});
