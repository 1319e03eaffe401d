/**
 * What a person has dismissed or sent back is not delivered, and the CLI and the HTTP API plan the
 * same landing.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/random.ts';
import { openRuns } from '../../../src/entry/runs.ts';
import { scaled, SEED } from '../../seeds.ts';
import { until } from '../../support/poll.ts';
import { startApi } from '../../surfaces/http/fixture.ts';
import { dailyProject } from './daily-project.ts';
import { hostedProject } from './hosted.ts';
import { project } from './moving-main.ts';
import { git } from './repositories.ts';

const TIMEOUT = { timeout: 300_000 };
const QUICK = ['--evidence=off', '--max-attempts=1'];
const TASKS = { f: 'echo 1 > f', 'd, needs: f': 'echo 1 > d', o: 'echo 1 > o' };
const HELD = 'echo > yarn.lock';

const reasons = ({ leftOut }) =>
  Object.fromEntries(leftOut.map(({ task, reason }) => [task, reason]));
const landedFiles = (top) =>
  git(top, 'ls-files')
    .split('\n')
    .filter((file) => file !== 'value');

afterEach(() => void vi.unstubAllEnvs());

describe('the CLI and the HTTP API', TIMEOUT, () => {
  /** By what happens to a ready task, why it is then left out. */
  const FATES = {
    ready: null,
    corrected: null,
    dismissed: 'dismissed',
    held: 'correction-pending',
    working: 'correction-pending',
    failed: 'not-corrected',
  };

  function drawTasks(seed) {
    const random = seededRandom(`${SEED} landing ${seed}`);
    const fates = [...Object.keys(FATES), 'ready', 'ready', 'ready'];
    return fates
      .map((fate) => ({ fate, order: random.below(1000) }))
      .toSorted((a, b) => a.order - b.order)
      .map(({ fate }, at) => {
        const earlier = Array.from({ length: at }, (_, other) => `t${other}`);
        return { id: `t${at}`, fate, needs: earlier.filter(() => random.below(4) === 0) };
      });
  }

  const seeds = Array.from({ length: scaled(2, 40) }, (_, seed) => seed);
  it.each(seeds)(
    'give the same landing plan for ready, dismissed, replied and dependent tasks (seed %i)',
    async (seed) => {
      const tasks = drawTasks(seed);
      const { top, outside, run, typed, reply, script } = project(`plan-${seed}`);
      const key = ({ id, needs }) =>
        needs.length === 0 ? id : `${id}, needs: ${needs.join(', ')}`;
      await run(
        Object.fromEntries(tasks.map((task) => [key(task), `echo 1 > ${task.id}`])),
        ...QUICK,
      );
      const having = (fate) => tasks.find((task) => task.fate === fate).id;
      await reply(having('corrected'), `echo 2 > ${having('corrected')}`);
      await reply(having('held'), HELD);
      await typed('task', 'dismiss', having('dismissed'));
      const api = await startApi({ cwd: top });
      // A later session may try a failed correction again, so it has a script of its own.
      script('failing', 'echo bad > value');
      script(
        'working',
        `touch ${outside}/started; until [ -e ${outside}/gate ]; do sleep 0.1; done; echo 2 > late`,
      );
      await typed('reply', '1', having('failed'), '-m', 'DO failing');
      await api.post(`/runs/1/tasks/${having('working')}/reply`, { text: 'DO working' });
      onTestFinished(async () => {
        writeFileSync(join(outside, 'gate'), '');
        await until(async () => (await api.get('/runs/1')).body.endedAt !== null);
        await api.close();
      });
      await until(() => existsSync(join(outside, 'started')));

      const expected = {};
      for (const { id, fate, needs } of tasks) {
        const reason =
          FATES[fate] ?? (needs.some((need) => need in expected) ? 'needs-left-out' : null);
        if (reason !== null) expected[id] = reason;
      }
      const withNeeds = (id) => [
        id,
        ...tasks.find((task) => task.id === id).needs.flatMap(withNeeds),
      ];
      const commitsOf = (ids) =>
        [...new Set(ids)].flatMap((id) => (id === having('corrected') ? [id, `${id}.2`] : id));
      const compare = async (...named) => {
        const cli = await typed('land', ...named, '--dry-run');
        const { status, body } = await api.get(
          `/runs/1/landing${named.map((id) => `?task=${id}`).join('')}`,
        );
        if (cli.code !== 0) {
          expect({ status, what: body.detail, details: body.details }).toEqual({
            status: 409,
            what: cli.what,
            details: cli.details,
          });
          return null;
        }
        expect(body).toMatchObject({
          plan: cli.plan,
          to: cli.to,
          tasks: cli.tasks,
          leftOut: cli.leftOut,
          notes: cli.notes,
        });
        return body;
      };

      for (const { id, fate, needs } of tasks) {
        // A person who names a task whose correction has failed gets its earlier version.
        const lands =
          fate === 'failed' ? needs.every((need) => !(need in expected)) : !(id in expected);
        expect(new Set((await compare(id))?.tasks), id).toEqual(
          new Set(lands ? commitsOf(withNeeds(id)) : []),
        );
      }
      const kept = tasks.flatMap(({ id }) => (id in expected ? [] : id));
      const whole = await compare();
      if (kept.length === 0) return expect(whole).toBeNull();
      expect(reasons(whole)).toEqual(expected);
      expect((await api.post('/runs/1/land', { plan: whole.plan })).body.tasks).toEqual(
        whole.tasks,
      );
      expect(landedFiles(top)).toEqual(kept);
    },
  );
});

describe('skein land', TIMEOUT, () => {
  it('refuses a dismissed task and one that needs it, however they are named', async () => {
    const { top, run, typed } = project('dismissed-need');
    await run(TASKS, ...QUICK);
    const { plan } = await typed('land', '--dry-run');
    await typed('task', 'dismiss', 'f');
    const details = [
      'f: it was dismissed; a reply brings it back',
      'd: it needs f, which was dismissed',
    ];
    for (const args of [['d'], ['1', 'd'], ['1', 'f', 'd', 'o'], ['--plan', plan]]) {
      expect(await typed('land', ...args), args.join(' ')).toMatchObject({ code: 1, details });
    }
    expect(await (await openRuns(top)).value.land('1', ['d'])).toMatchObject({
      ok: false,
      problem: { details },
    });
    expect(landedFiles(top)).toEqual([]);
    expect(reasons(await typed('land'))).toEqual({ f: 'dismissed', d: 'needs-left-out' });
    expect(landedFiles(top)).toEqual(['o']);
  });

  it('takes a correction with its task, and is not held up by a reply to a task that has landed', async () => {
    const { top, run, typed, reply } = project('landed-need');
    await run(TASKS, ...QUICK);
    await reply('f', 'echo 2 > f');
    expect((await typed('land', '1', 'f')).tasks).toEqual(['f', 'f.2']);
    await reply('f', HELD);
    expect(await typed('land', 'd')).toMatchObject({ code: 0, tasks: ['d'] });
    expect(landedFiles(top)).toEqual(['d', 'f']);
  });

  it('leaves out a task whose reply waits for budget', async () => {
    const { run, json, text } = dailyProject({ price: 1 });
    await run(
      '-m',
      'Write note a (id: a)',
      '-m',
      'Write note b (id: b)',
      '--evidence=off',
      '--max-cost=2',
    );
    await json('reply', 'a', '-m', 'Redo it');
    expect((await text('land')).text).toMatch(
      /landed: b .*left out a: its correction has not finished/,
    );
    expect((await text('land', 'a')).code).toBe(1);
  });

  it('takes a task whose agent has only answered a reply if that task is named', async () => {
    const { run, typed, reply } = project('answered');
    await run(TASKS, ...QUICK);
    await reply('f', 'echo It is needed.');
    expect(reasons(await typed('land', '--dry-run'))).toEqual({
      f: 'not-corrected',
      d: 'needs-left-out',
    });
    expect(await typed('land', 'f')).toMatchObject({
      tasks: ['f'],
      notes: ['f is taken as it was before the last reply'],
    });
  });

  it.each([
    ['dismissed', ({ typed }) => typed('task', 'dismiss', 'f'), 'was dismissed or sent back'],
    ['corrected', ({ reply }) => reply('f', 'echo 2 > f'), 'has received a reply meanwhile'],
  ])(
    'does not move the branch if a task is %s while the commit hooks run',
    async (name, decide, what) => {
      const site = project(`meanwhile-${name}`);
      await site.run({ f: 'echo 1 > f' }, ...QUICK);
      const waiting = join(site.outside, 'waiting');
      const hook = `#!/bin/sh\ntouch ${waiting}; while [ -e ${waiting} ]; do sleep 0.1; done\n`;
      git(site.top, 'config', 'core.hooksPath', '.git/hooks');
      writeFileSync(join(site.top, '.git/hooks/commit-msg'), hook, { mode: 0o755 });
      const landing = site.typed('land');
      await until(() => existsSync(waiting));
      const decided = await decide(site);
      rmSync(waiting);
      expect(decided.code).toBe(0);
      expect(await landing).toMatchObject({ code: 1, what: expect.stringContaining(what) });
      expect(landedFiles(site.top)).toEqual([]);
    },
  );

  it('refuses a task that was built on a task of an earlier run, if that one was dismissed or corrected', async () => {
    const { top, list, run, json } = dailyProject();
    const first = 'Write the first file (id: first)';
    await run(list(first), '--evidence=off');
    await run(list(first, 'Write the second file (id: second, needs: first)'), '--evidence=off');
    await json('task', 'dismiss', 'first');
    expect((await json('land', '2')).details).toContain(
      'second: it needs first, which was dismissed in run 1',
    );
    await json('reply', '1', 'first', '-m', 'Call it field');
    expect((await json('land', 'second')).details).toContain(
      'first: in run 1, it has a corrected version, which must land first',
    );
    expect(existsSync(join(top, 'first.txt'))).toBe(false);
    await json('land', '1');
    expect((await json('land', '2')).tasks).toEqual(['second']);
  });
});

it.each([
  ['dismissed', ({ typed }) => typed('task', 'dismiss', 'f')],
  ['sent back', ({ reply }) => reply('f', HELD)],
])(
  'skein pr pushes neither a task that was %s nor one that needs it',
  TIMEOUT,
  async (name, decide) => {
    const site = hostedProject(`pr-${name.replace(' ', '-')}`);
    await site.run(TASKS, ...QUICK);
    await decide(site);
    for (const args of [[], ['f'], ['1', 'd']]) {
      expect(await site.typed('pr', ...args)).toMatchObject({
        code: 1,
        details: expect.arrayContaining([expect.stringMatching(/^f: /)]),
      });
    }
    expect((await site.typed('pr', '--each')).pullRequests).toMatchObject([
      { task: 'f', published: false },
      {
        task: 'd',
        published: false,
        why: expect.stringContaining(`it needs f, which was ${name}`),
      },
      { task: 'o', published: true },
    ]);
    expect(git(site.origin, 'branch', '--list', '--format=%(refname:short)', 'skein/*')).toBe(
      'skein/1-o',
    );
  },
);

it(
  "skein pr updates a run's pull request after a reply that has changed nothing",
  TIMEOUT,
  async () => {
    const { run, typed, reply } = hostedProject('pr-answered');
    await run(TASKS, ...QUICK);
    await typed('pr');
    await reply('f', 'echo It is needed.');
    await reply('o', 'echo 2 > o');
    expect(await typed('pr')).toMatchObject({ code: 0, updated: true });
  },
);
