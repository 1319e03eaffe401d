/** What a run says about a change is what its checks found, and its limits and its branch hold. */
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { LiveRun, RunRequest } from '../../../src/entry/index.ts';
import { exitStatus } from '../../../src/surfaces/shared/summary.ts';
import { until } from '../../support/poll.ts';
import { fleetOf, git, repository, request, runToEnd, shell } from './repositories.ts';

const NO_CHANGE = { agentsMax: null, attemptsMax: null, wallTimeMs: null, costMax: null };
const exit = (view: Parameters<typeof exitStatus>[0]) =>
  exitStatus(view, { failOnOpen: false, interrupted: false });
const checks = (...commands: string[]): RunRequest['checks'] =>
  commands.map((command) => ({
    name: null,
    command,
    directory: '',
    kind: null,
    timeoutMs: null,
    source: '--check',
  }));

/** Reports one TAP test for each file in t/, which passes when the file says ok. */
const TAP = `echo 'TAP version 13'; n=0; s=0; for f in t/*; do n=$((n+1)); if grep -qx ok $f; then echo "ok $n - $f"; else echo "not ok $n - $f"; s=1; fi; done; echo 1..$n; exit $s\n`;

async function started(top: string, over: Partial<RunRequest>): Promise<LiveRun> {
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(request(top, { sandbox: false, ...over }));
  const live = prepared.ok ? await fleet.start(prepared.value) : prepared;
  if (!live.ok) throw new Error(live.problem.what);
  return live.value;
}

/** Puts a script on PATH under the name of an agent program, with a home of its own. */
function standIn(top: string, name: string, script: string): RunRequest['agents'] {
  const home = dirname(top);
  mkdirSync(join(home, 'bin'));
  writeFileSync(join(home, 'bin', name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(home, 'bin', name), 0o755);
  process.env.PATH = `${join(home, 'bin')}:${process.env.PATH}`;
  process.env.HOME = home;
  return [{ name, spec: name, args: [], passEnv: [], timeoutMs: null, attemptPrice: null }];
}

describe('the baseline', () => {
  it('advances with each landing, whose commit lists the checks that still fail', async () => {
    const top = repository('verdict', { 'run.sh': TAP, 't/a': 'bad\n', 't/b': 'bad\n' });
    const agent = shell(
      'a',
      'case "$SKEIN_TASK" in first*) echo ok > t/a;; *) echo worse > t/a;; esac',
    );
    const messages = ['first (id: first)', 'second (id: second, needs: first)'];
    const { view } = await runToEnd(
      top,
      request(top, {
        messages,
        agents: [agent],
        checks: checks('sh run.sh'),
        attemptsMax: 1,
        sandbox: false,
      }),
    );

    expect(
      view.tasks.map(({ state, attempts }) => [state, attempts[0]!.violations[0]?.rule]),
    ).toEqual([
      ['landed', undefined],
      ['open', 'test-failed'],
    ]);
    const message = git(top, 'log', '-1', '--format=%B', 'skein/1');
    expect(message).toContain('Skein-Verdict: red (sh run.sh) when it landed');
    expect(message).toMatch(/Skein-Completion: verified by .*t\/a/);
  });

  it('includes the task-specific checks of landed tasks', async () => {
    const top = repository('verdict', { value: 'old\n' });
    const agent = shell('a', 'echo "$SKEIN_TASK" > value');
    const messages = ['one (id: one, checks: grep -q one value)', 'two (id: two, needs: one)'];
    const { view } = await runToEnd(
      top,
      request(top, { messages, agents: [agent], attemptsMax: 1, sandbox: false }),
    );
    expect(view.tasks.map(({ state }) => state)).toEqual(['landed', 'open']);
    expect(git(top, 'show', 'skein/1:value')).toBe('one');
  });
});

describe('a check that dies before any test runs', () => {
  const files = {
    'run.sh': `test -e settings || { echo 'settings is missing' >&2; exit 1; }\n${TAP}`,
    't/a': 'ok\n',
  };
  const agent = shell(
    'a',
    'case "$SKEIN_TASK" in Add*) touch settings;; *) test -e settings && echo x > note;; esac',
  );
  const wish = { agents: [agent], checks: checks('sh run.sh'), attemptsMax: 1, sandbox: false };

  it('stops the run before an agent is paid', async () => {
    const top = repository('verdict', files);
    const { view } = await runToEnd(top, request(top, { ...wish, messages: ['note'] }));
    expect(view.tasks[0]!.attempts).toEqual([]);
    expect(exit(view)).toEqual({
      code: 4,
      why: expect.stringMatching(/^no agent was started.*sh run\.sh: /),
    });
  });

  it('lets the task that repairs it run first, and the others after that', async () => {
    const top = repository('verdict', files);
    const { view } = await runToEnd(
      top,
      request(top, { ...wish, messages: ['note', 'Add settings (checks: sh run.sh)'] }),
    );
    expect(exit(view).code).toBe(0);
    expect(git(top, 'log', '--reverse', '--format=%s', 'main..skein/1')).toBe('Add settings\nnote');
  });
});

describe('the branch of a run', () => {
  const waiting = (go: string) =>
    shell(
      'a',
      `[ "$SKEIN_TASK" = one ] || until [ -e ${go} ]; do sleep 0.05; done; echo x > "$SKEIN_TASK"`,
    );
  const messages = ['one (id: one)', 'two (id: two, needs: one)'];

  it('stops the run when landed commits are taken off it', async () => {
    const top = repository('verdict', {});
    const go = join(dirname(top), 'go');
    const live = await started(top, { messages, agents: [waiting(go)] });
    await until(() => live.view().tasks[1]!.state === 'working', {
      what: 'two works',
      timeout: 50_000,
    });
    git(top, 'branch', '-f', 'skein/1', 'main');
    writeFileSync(go, '');
    expect(exit(await live.ended)).toEqual({
      code: 1,
      why: expect.stringContaining('no longer contains one; git branch -f skein/1'),
    });
  });

  it('stops a draining run with the reason when it is checked out', async () => {
    const top = repository('verdict', {});
    const go = join(dirname(top), 'go');
    const live = await started(top, { messages: ['two'], agents: [waiting(go)] });
    await until(() => live.view().tasks[0]!.state === 'working', {
      what: 'it works',
      timeout: 50_000,
    });
    git(top, 'checkout', '-q', 'skein/1');
    live.drain();
    await until(() => live.view().run.phase === 'draining', { what: 'it drains', timeout: 50_000 });
    writeFileSync(go, '');
    expect((await live.ended).run).toMatchObject({
      reason: 'landing-refused',
      detail: expect.stringContaining('checked out'),
    });
  });
});

describe('an agent that is interrupted', () => {
  const refusal = (error: string, status: number, text: string) =>
    `echo '${JSON.stringify({ type: 'assistant', error, message: { content: [{ type: 'text', text }] } })}'; ` +
    `echo '${JSON.stringify({ type: 'result', subtype: 'success', is_error: true, api_error_status: status, total_cost_usd: 0, result: text })}'; exit 1`;

  it('is charged, and resume continues its edits and its session', async () => {
    const top = repository('verdict', { a: '' });
    const usage = {
      type: 'assistant',
      session_id: 's1',
      message: { id: 'm1', usage: { input_tokens: 100_000, output_tokens: 300 }, content: [] },
    };
    const agents = standIn(
      top,
      'claude',
      `if [ -s a ]; then echo "$*" | grep -o 'resume s1' >> a; echo '{"type":"result","subtype":"success","total_cost_usd":0.01}'; exit; fi
       echo half > a; echo '${JSON.stringify(usage)}'; sleep 600`,
    );
    const live = await started(top, { messages: ['edit'], agents, costMax: 5_000_000 });
    await until(() => live.view().tasks[0]!.metered?.tokens === 100_300, {
      what: 'it has reported',
      timeout: 50_000,
    });
    live.kill();
    const { run } = await live.ended;
    expect(run.used).toEqual({ claude: { tokens: 100_300, cost: run.spent, isEstimate: true } });
    expect(run.spent).toBeGreaterThan(0);

    const resumed = await (await fleetOf(top)).resume('1', NO_CHANGE);
    expect(resumed.ok && exit(await resumed.value.ended).code).toBe(0);
    expect(git(top, 'show', 'skein/1:a')).toBe('half\nresume s1');
  });

  it.for([
    ['authentication_failed', 401, 'Invalid API key', 4],
    ['billing_error', 400, 'Credit balance is too low', 3],
  ] as const)(
    'by %s stops the run with the message of the provider and spends no attempt',
    async ([error, status, text, code]) => {
      const top = repository('verdict', {});
      const agents = standIn(
        top,
        'claude',
        `echo >> "$HOME/calls"; ${refusal(error, status, text)}`,
      );
      const view = await (
        await started(top, { messages: ['one', 'two'], agents, agentsMax: 1 })
      ).ended;
      expect(exit(view)).toEqual({ code, why: expect.stringContaining(text) });
      expect(view.tasks.map(({ state, failures }) => [state, failures])).toEqual([
        ['ready', 0],
        ['ready', 0],
      ]);
      expect(readFileSync(join(dirname(top), 'calls'), 'utf8')).toBe('\n');
    },
  );

  it('by a rate limit waits and continues, although only one attempt is allowed', async ({
    annotate,
  }) => {
    await annotate('waits out the first backoff');
    const top = repository('verdict', {});
    const agents = standIn(
      top,
      'claude',
      `if [ -e half ]; then touch done; exit; fi; touch half "$HOME/limited"; ${refusal('rate_limit', 429, 'Too many requests')}`,
    );
    const view = await (await started(top, { messages: ['one'], agents, attemptsMax: 1 })).ended;
    expect(exit(view).code).toBe(0);
    expect(existsSync(join(dirname(top), 'limited'))).toBe(true);
    expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('done\nhalf');
  });
});
