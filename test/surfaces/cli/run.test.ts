import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { Check } from 'typebox/value';
import type { HaltRow } from '../../../src/entry/index.ts';
import { newsBetween, newsLines } from '../../../src/surfaces/cli/run/progress.ts';
import { displayWidth } from '../../../src/surfaces/shared/terminal.ts';
import {
  PlanDocument,
  ProblemDocument,
  RunEvent,
  RunSummary,
} from '../../../src/surfaces/shared/index.ts';
import {
  attempt,
  FakeRun,
  fleetOf,
  mixed,
  prepared,
  type CliResult,
  type Setting,
  skein,
  task,
  verdict,
  view,
  type World,
} from './fake.ts';

const working = (): ReturnType<typeof view> =>
  view(
    [
      task('parse', 'fix the parser', {
        state: 'working',
        attempts: [attempt({ outcome: 'running', endedAt: null, cost: null })],
      }),
      task('lex', 'speed up the lexer', {
        state: 'queued',
        failures: 1,
        conflicts: 1,
        attempts: [
          attempt({
            outcome: 'refused',
            violations: [{ rule: 'test-disappeared', detail: 'npm test: lex > keywords' }],
          }),
          attempt({ fence: 2, outcome: 'running', endedAt: null }),
        ],
      }),
      task('docs', 'write down the lexer', { state: 'waiting', needs: ['lex'] }),
    ],
    { phase: 'working', reason: '', endedAt: null, landed: 0 },
  );

async function whole(
  args: string[],
  setting: Setting & { last?: ReturnType<typeof view>; fleet?: Parameters<typeof fleetOf>[0] } = {},
): Promise<CliResult & { world: World }> {
  const live = new FakeRun(view([], { phase: 'baseline', baseline: null, endedAt: null }));
  const world = fleetOf({ live, ...setting.fleet });
  const call = skein(args, { ...setting, world });
  await live.followed;
  live.change(working());
  live.end(setting.last ?? mixed());
  return { ...(await call.done), world };
}

const REWRITE = new RegExp(String.raw`\r\u001b\[\d+A\u001b\[0J`, 'g');
const HINT = expect.stringMatching(/^--reproduce would test each requirement/);
const RUN = ['run', 'tasks.md', '--agent', 'claude', '--no-reproduce'];
const lines = (text: string): string[] =>
  text.split('\n').map((line) => line.replaceAll(/\s+/g, ' ').trim());

describe('skein run on a terminal', () => {
  test('summarizes landed, rejected and open tasks, the cost and the next step', async () => {
    const { code, out } = await whole(RUN, { env: { NO_COLOR: '1' } });
    expect(code).toBe(1);
    const said = lines(out);
    expect(said).toContain('ready 1 of 3 tasks');
    expect(said).toContain('✓ parse fix the parser claude 1 file +14 -3 fffffffff');
    expect(said).toContain('✗ lex attempt 1 by claude');
    expect(said).toContain('check failed npm test: parse > empty input was green and is red');
    expect(said).toContain('suppression added src/lex.ts: // eslint-disable-next-line');
    expect(out).toMatch(/○ {2}lex .* after 2 attempts$/m);
    expect(said).toContain('‖ docs write down the lexer waiting for lex');
    expect(out).toMatch(/^not done {2}2 tasks$/m);
    expect(said).toContain('cost unknown of $5.00: 1 attempt reported no cost (known: $0.42)');
    expect(said).toContain('exit 1 2 tasks are not done: lex, docs');
    expect(out.trimEnd().split('\n').slice(-4)).toEqual([
      'next steps',
      '  git diff HEAD...skein/12',
      '  skein land 12',
      '  skein pr 12',
    ]);
    expect(said).toContain('report /nowhere/.skein/runs/12/report.html');
  });

  test('lists consecutive attempts that were rejected for the same reason once', async () => {
    const rejected = (fence: number, detail: string) =>
      attempt({ fence, outcome: 'refused', violations: [{ rule: 'outside-claim', detail }] });
    const attempts = [rejected(1, 'a.ts'), rejected(2, 'a.ts'), rejected(3, 'b.ts')];
    const { out } = await whole(RUN, {
      env: { NO_COLOR: '1' },
      last: view([task('lex', 'lex', { state: 'open', attempts })]),
    });
    expect(lines(out).join('\n')).toContain(
      'rejected 3 attempts\n✗ lex attempts 1-2 by claude\nfile outside the task a.ts\n✗ lex attempt 3 by claude\nfile outside the task b.ts\n',
    );
  });

  test.each([
    [0, [expect.stringContaining('largely unchecked'), HINT]],
    [3, [HINT]],
  ])(
    'warns of unchecked changes only if no test passed at the start (%i passed)',
    async (passed, notes) => {
      const baseline = {
        ...view([]).run.baseline!,
        verdicts: [verdict({ status: 'red', passed, failed: 1 })],
      };
      const { out } = await whole(RUN, {
        tty: 'none',
        last: view([task('parse', 'fix the parser')], { baseline }),
      });
      expect(JSON.parse(out).notes).toEqual(notes);
    },
  );

  test('shows a failure from before the run in full, and does not blame the landed change for it', async () => {
    const cause = `fails: test_${'long_'.repeat(20)}name; first error: fixture 'mocker' not found`;
    const red = verdict({ status: 'red', passed: 3, failed: 1, cause, cached: true });
    const baseline = { ...view([]).run.baseline!, verdicts: [red] };
    const ended = (now: typeof red) =>
      view([task('parse', 'fix the parser', { verdicts: [now] })], { baseline });
    const { out } = await whole(RUN, { env: { NO_COLOR: '1' }, last: ended(red) });
    expect(lines(out).join(' ')).toContain(
      `checks already failing at baseline: npm test: ${cause}`,
    );
    const worse = await whole(RUN, { env: { NO_COLOR: '1' }, last: ended({ ...red, failed: 2 }) });
    expect(lines(worse.out).join(' ')).toContain('checks failed: npm test');
    const style = { width: 60, unicode: true, paint: (_: string, text: string) => text } as never;
    expect(lines(newsLines({ kind: 'verdict', verdict: red }, style).join(' '))[0]).toContain(
      cause,
    );
    expect(lines(newsBetween(null, ended(red), style).join(' '))[0]).toContain(cause);
  });

  test('shows a note once, and no mutation score that was not measured', async () => {
    const value = { ...prepared(), notes: ['a remark'] };
    const { out, err } = await whole(RUN, {
      env: { NO_COLOR: '1' },
      fleet: { plan: { ok: true, value } },
    });
    expect(`${err}${out}`.match(/a remark/g)).toHaveLength(1);
    expect(out).not.toContain('mutation score');
  });

  test('says why a passing check could not verify a change', async () => {
    const verdicts = [verdict({ cause: 'with the new functions emptied, it failed' })];
    const { out } = await whole(RUN, {
      env: { NO_COLOR: '1' },
      last: view([task('parse', 'fix the parser', { verdicts })]),
    });
    expect(lines(out)).toContain('with the new functions emptied, it failed');
  });

  test('prints a note instead of failing if the report cannot be written', async () => {
    const full = { kind: 'missing', what: 'the disk is full', details: [], next: '' } as const;
    const unwritten = await whole(RUN, {
      tty: 'none',
      fleet: { keepReport: async () => ({ ok: false, problem: full }) },
    });
    expect(JSON.parse(unwritten.out)).toMatchObject({
      report: null,
      notes: [HINT, 'the disk is full'],
      exit: { code: 1 },
    });
    const unmade = await whole(RUN, {
      tty: 'none',
      fleet: { evidence: () => Promise.reject(new Error('no such thing')) },
    });
    expect(JSON.parse(unmade.out)).toMatchObject({
      report: null,
      notes: [HINT, 'cannot write the report of run 12: no such thing'],
    });
  });

  test('prints the tasks and the concurrency, attempt, time and cost limits before it starts', async () => {
    const world = fleetOf({
      start: async () => ({
        ok: false,
        problem: { kind: 'missing', what: 'no', details: [], next: '' },
      }),
    });
    const { err, code } = await skein(RUN, { world, env: { NO_COLOR: '1' }, width: 120 }).done;
    expect(err.split('\n').slice(0, 2).join(' ')).toBe(
      '2 tasks · 1 concurrent agent (claude) · at most 3 attempts per task (6 in all) · at most 10 min · at most $5.00 · sandbox full',
    );
    expect(code).toBe(4);
    const uncapped = prepared();
    const limits = { ...uncapped.spec.limits, costMax: null };
    const plan = { ok: true as const, value: { ...uncapped, spec: { ...uncapped.spec, limits } } };
    const start = world.fleet.start!;
    expect((await skein(RUN, { world: fleetOf({ plan, start }), width: 120 }).done).err).toContain(
      'no cost limit',
    );
  });

  test('agent output cannot move the cursor', async () => {
    const { out, err } = await whole(RUN, { env: { NO_COLOR: '1' } });
    expect(out).not.toContain('\u001b');
    // Only the painter's own two sequences: up n lines, clear to the end.
    expect(err.replaceAll(REWRITE, '')).not.toContain('\u001b');
  });

  test.each([60, 80, 120])('at %i columns no line of the live view wraps', async (width) => {
    const { err } = await whole(RUN, { width, env: { NO_COLOR: '1' } });
    const frames = err
      .split('\n')
      .slice(3)
      .map((line) => stripVTControlCharacters(line));
    expect(frames.filter((line) => displayWidth(line) > width)).toEqual([]);
    expect(frames.join('\n')).toMatch(/▸ {2}parse/);
    expect(frames.join('\n')).toMatch(/◆ {2}lex/);
  });

  test('the live view is rewritten in place and gone at the end', async () => {
    const { err } = await whole(RUN, { env: { NO_COLOR: '1' } });
    expect(err).toContain('✗ lex rejected, test disappeared: npm test: lex > keywords\n');
    expect(err.match(REWRITE)?.length).toBeGreaterThan(1);
    expect(err.endsWith('\u001b[0J')).toBe(true);
  });

  test('colours rejections vermilion and conflicts violet, and dims successes', async () => {
    const { out, err } = await whole(RUN);
    expect(out).toContain('\u001b[38;5;202mcheck failed\u001b[0m');
    expect(out).toContain('\u001b[2m✓\u001b[0m');
    expect(err).toContain('\u001b[38;5;141m◆\u001b[0m');
  });

  test('without UTF-8 the symbols are ASCII', async () => {
    const { out, err } = await whole(RUN, { env: { NO_COLOR: '1', LANG: 'C' } });
    expect(Buffer.byteLength(out + err)).toBe((out + err).length);
  });
});

describe('skein run with JSON output', () => {
  test('prints exactly one JSON document on stdout, and it fits the schema', async () => {
    for (const setting of [{ tty: 'none' }, { tty: 'stderr' }] as const) {
      const { out, code } = await whole(RUN, setting);
      const summary: unknown = JSON.parse(out);
      expect(Check(RunSummary, summary)).toBe(true);
      expect(summary).toMatchObject({
        schema: 'skein.run-summary.v1',
        run: '12',
        exit: { code },
        cost: { spent: 420_000, total: 'unknown' },
      });
    }
    const { out } = await whole([...RUN, '--json'], { tty: 'both' });
    expect(Check(RunSummary, JSON.parse(out))).toBe(true);
  });

  test('shows an unreported cost as unknown, never as 0', async () => {
    const { out } = await whole(RUN, { tty: 'none' });
    const summary = JSON.parse(out) as RunSummary;
    expect(summary.tasks[1]!.attempts.map((each) => each.cost)).toEqual([420_000, 'unknown']);
    expect(summary.agents[0]!.attemptPrice).toBe('unknown');
  });

  test('writes one event a line on stderr, numbered without gaps, each fitting the schema', async () => {
    const { err } = await whole(RUN, { tty: 'none' });
    const events = err
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as RunEvent);
    for (const event of events) expect(Check(RunEvent, event), JSON.stringify(event)).toBe(true);
    expect(events.map((event) => event.seq)).toEqual(events.map((_, i) => i));
    expect(events[0]).toMatchObject({
      type: 'plan',
      tasks: 2,
      attemptsMost: 6,
      costCap: 5_000_000,
    });
    const types = events.map((event) => event.type);
    expect(types).toEqual(
      expect.arrayContaining([
        'phase',
        'baseline',
        'task',
        'attempt-started',
        'attempt-ended',
        'landed',
      ]),
    );
    expect(
      events.filter((event) => event.type === 'attempt-ended' && event.task === 'lex'),
    ).toHaveLength(2);
  });

  test('prints an error as one JSON document with its exit code', async () => {
    const problem = {
      kind: 'missing' as const,
      what: '/nowhere is not a git repository',
      details: [],
      next: 'git init',
    };
    const world = fleetOf({ prepare: async () => ({ ok: false, problem }) });
    const { code, out, err } = await skein(RUN, { tty: 'none', world }).done;
    expect(code).toBe(4);
    expect(err).toBe('');
    expect(Check(ProblemDocument, JSON.parse(out))).toBe(true);
    const person = await skein(RUN, { world, env: { NO_COLOR: '1' } }).done;
    expect(person.err).toBe('skein: /nowhere is not a git repository\nnext:  git init\n');
    expect(person.out).toBe('');
  });
});

describe('skein run without tasks or without agents', () => {
  test('prints the checks, their results and the command that would use an agent found on PATH', async () => {
    const red = verdict({ check: 'npm run lint', status: 'red', passed: 0, findings: 2 });
    const tool = verdict({
      check: 'make check',
      status: 'unavailable',
      passed: 0,
      cause: 'make: not found',
    });
    const baseline = {
      ...view([]).run.baseline!,
      verdicts: [verdict(), red, tool],
      unstable: ['npm test: a > b'],
      serial: true,
    };
    const { code, out } = await whole(['run'], {
      env: { NO_COLOR: '1' },
      width: 120,
      last: view([], { baseline }),
    });
    expect(code).toBe(0);
    const said = lines(out);
    expect(said).toContain('✓ npm test 412 passed 3.1 s package.json scripts.test');
    expect(said).toContain('✗ npm run lint 2 findings 3.1 s package.json scripts.lint');
    const unavailable = said.findIndex((line) => line.startsWith('? make check unavailable'));
    expect(said[unavailable + 1]).toBe('make: not found');
    expect(said).toContain(
      '◆ unstable (two runs on the same commit gave different results): npm test: a > b',
    );
    expect(said).toContain(`skein run -m 'make "npm run lint" pass' --agent codex`);
    expect(said).toContain('runs: codex exec --json {prompt}');
    expect((await whole(['run', '--fail-on', 'open'], { last: view([], { baseline }) })).code).toBe(
      1,
    );
  });

  test('an unusable check is explained once', async () => {
    const unusable = [
      { check: 'npm test', cause: 'It needs .env', remedy: 'Add --sandbox-file .env' },
    ];
    const notes = ['npm test: your tree has .env'];
    const baseline = {
      verdicts: [verdict({ status: 'red' })],
      unstable: [],
      serial: false,
      notes,
      unusable,
    };
    const detail = 'npm test: It needs .env. Remedy: Add --sandbox-file .env.';
    const last = view([task('lex', 'lex', { state: 'ready' })], {
      baseline,
      reason: 'baseline-failed',
      detail,
    });
    const { code, out } = await whole(['run'], { last });
    expect(code).toBe(4);
    expect(out.match(/\.env/g).length).toBe(2);
    expect(stripVTControlCharacters(out)).toMatch(/^checks {2}failed: npm test/m);
    expect(stripVTControlCharacters(out)).toMatch(
      /^exit {4}4 {2}no agent was started[^]*--allow\s+unusable-check/m,
    );
  });

  test('starts no task without an agent, and suggests commands that name one', async () => {
    const plan = prepared();
    const world = fleetOf({
      plan: { ok: true, value: { ...plan, spec: { ...plan.spec, agents: [] } } },
    });
    const { code, err } = await skein(['run', 'a b.md', '--max-cost=2'], {
      world,
      env: { NO_COLOR: '1' },
    }).done;
    expect(code).toBe(4);
    expect(world.started.length).toBe(0);
    expect(err).toContain(
      "  skein run 'a b.md' --max-cost=2 --agent codex    # runs: codex exec --json {prompt}\n",
    );
  });
});

describe('stopping', () => {
  test('the first Ctrl-C drains and the second kills, each with a message', async () => {
    const live = new FakeRun(working());
    const call = skein(RUN, { world: fleetOf({ live }), env: { NO_COLOR: '1' } });
    await live.followed;
    call.signal('SIGINT');
    expect(live.calls).toEqual(['drain']);
    call.signal('SIGINT');
    expect(live.calls).toEqual(['drain', 'kill']);
    live.end(view(working().tasks, { phase: 'stopped', reason: 'killed' }));
    const { code, out, err } = await call.done;
    expect(code).toBe(1);
    expect(err).toContain('finishing running tasks and starting no new ones');
    expect(out).toContain('\n  skein resume 12\n');
  });

  test.each(['SIGTERM', 'SIGHUP'] as const)(
    '%s stops at once and leaves a run that can be resumed',
    async (signal) => {
      const live = new FakeRun(working());
      const call = skein(RUN, { world: fleetOf({ live }), tty: 'none' });
      await live.followed;
      call.signal(signal);
      expect(live.calls).toEqual(['kill']);
      live.end(view(working().tasks, { phase: 'stopped', reason: 'killed' }));
      const { err } = await call.done;
      expect(err).toContain(`${signal}: stopping; continue with skein resume 12`);
    },
  );

  test.each([
    ['budget', 'stopped', 3],
    ['time', 'stopped', 3],
    ['drained', 'stopped', 1],
    ['baseline-failed', 'finished', 4],
    ['done', 'finished', 1],
  ] as const)('a run that ended by %s exits with its code', async (reason, phase, expected) => {
    expect((await whole(RUN, { last: view(working().tasks, { phase, reason }) })).code).toBe(
      expected,
    );
  });

  test('a halted run names its halt, and a killed run cannot be resumed', async () => {
    const row = {
      scope: 'global',
      level: 'HALTED',
      by: 'ada',
      reason: '',
      at: 0,
      confirmed: [],
    } as const;
    const last = view([task('parse', 'fix the parser', { state: 'ready' })], {
      phase: 'stopped',
      reason: 'killed',
      detail: 'halt/2 (HALTED global) by ada',
    });
    const rows = [
      { ...row, id: 'halt/1', scope: 'run/12' } as const,
      { ...row, id: 'halt/2' } as const,
    ];
    const ended = async (halts: readonly HaltRow[]): Promise<string> => {
      const live = new FakeRun(working());
      const call = skein(RUN, {
        world: fleetOf({ live, halts: async () => ({ ok: true, value: halts }) }),
        env: { NO_COLOR: '1' },
      });
      await live.followed;
      live.end(last);
      return (await call.done).out;
    };
    expect(await ended(rows)).toMatch(
      /parser +continues with skein resume\n[^]*exit +3 +halt\/2: everything is HALTED/,
    );
    expect(await ended([{ ...row, id: 'halt/2', level: 'KILLED' }])).toMatch(
      /parser +killed: cannot be resumed\n/,
    );
  });

  test('exits with 0 if all requested tasks landed, and counts discovered tasks only with --fail-on open', async () => {
    const tasks = [
      task('parse', 'fix the parser'),
      task('lint', 'make lint green', { state: 'open', given: false }),
    ];
    expect((await whole(RUN, { last: view(tasks) })).code).toBe(0);
    expect((await whole([...RUN, '--fail-on', 'open'], { last: view(tasks) })).code).toBe(1);
  });

  test('a task that no agent may attempt has the full reason in the report', async () => {
    const detail = `denied: forbidden by infra-is-for-people, decision effect/${'host/'.repeat(8)}2@${'d1'.repeat(32)}`;
    const last = view([task('move', 'move it', { state: 'open', attempts: [], detail })]);
    const { out, err } = await whole(RUN, { last, env: { NO_COLOR: '1' } });
    expect(err).toContain('○ move move it is not done: denied: forbidden by infra');
    expect(lines(out).join(' ')).toContain(`○ move move it not attempted ${detail}`);
  });

  test('a run whose branch could not be moved says why', async () => {
    const run = {
      phase: 'stopped',
      reason: 'landing-refused',
      detail: 'denied: forbidden by freeze',
    } as const;
    const { code, out } = await whole(RUN, {
      last: view([task('parse', 'x', { state: 'queued', landing: null })], run),
    });
    expect(code).toBe(1);
    expect(lines(stripVTControlCharacters(out)).join(' ')).toContain(
      'exit 1 nothing more could be committed: denied: forbidden by freeze; resolve that, then run skein resume 12',
    );
  });

  test('a host crash prints a message and a next command instead of a stack trace', async () => {
    const live = new FakeRun(working());
    const call = skein(RUN, { world: fleetOf({ live }), env: { NO_COLOR: '1' } });
    await live.followed;
    live.die('database or disk is full');
    const { code, err } = await call.done;
    expect(code).toBe(1);
    expect(err).toContain(
      'skein: run 12 failed: database or disk is full\nnext:  finished changes are kept; continue with skein resume 12\n',
    );
  });
});

describe('skein run without an available agent', () => {
  const base = prepared();
  const nobody = { ...base, spec: { ...base.spec, agents: [] } };
  const rows = [
    {
      run: '3',
      phase: 'finished' as const,
      reason: 'done',
      startedAt: 0,
      tasks: 0,
      landed: 0,
      branch: 'skein/3',
    },
  ];
  const reading = {
    view: view([]),
    state: 'stored' as const,
    asOf: 0,
    processes: [],
    disk: { usedBytes: null, freeBytes: null },
  };
  const world = (): World => fleetOf({ plan: { ok: true, value: nobody }, rows, reading });

  test("simulates the plan with an earlier run's measurements and suggests a command", async () => {
    const seen = world();
    const { code, out, err } = await skein(['run', 'tasks.md'], {
      world: seen,
      env: { NO_COLOR: '1' },
      width: 120,
    }).done;
    expect(code).toBe(4);
    expect(seen.started).toEqual([]);
    expect(out).toMatch(
      /^estimate {2}2 tasks, 2 concurrent agents; simulated, nothing was started$/m,
    );
    expect(out).toMatch(/^ {2}would pass {2}2 of 2 tasks/m);
    expect(out).toContain('cost        unknown');
    expect(out).toContain('(2 of 2 measured');
    expect(err).toContain('skein run tasks.md --agent codex');
  });

  test('simulates the plan if the requested agent is unavailable', async () => {
    const seen = world();
    const missing = {
      kind: 'missing' as const,
      what: 'agent claude: claude is not on PATH',
      details: [],
      next: 'install it',
    };
    const absent = fleetOf({
      ...seen.fleet,
      prepare: async ({ agents }) =>
        agents.length > 0 ? { ok: false, problem: missing } : { ok: true, value: nobody },
    });
    const { code, out } = await skein(['run', 'tasks.md', '-a', 'claude'], {
      world: absent,
      tty: 'none',
    }).done;
    expect(code).toBe(4);
    expect(JSON.parse(out)).toMatchObject({
      what: missing.what,
      next: 'install it',
      rehearsal: { mode: 'rehearsal' },
    });
  });

  test.each([
    ['run', ProblemDocument, 4],
    ['plan', PlanDocument, 0],
  ] as const)(
    '%s includes the simulated plan in its JSON as a rehearsal',
    async (verb, schema, exit) => {
      const { code, out } = await skein([verb, 'tasks.md'], { world: world(), tty: 'none' }).done;
      const document: unknown = JSON.parse(out);
      expect(code).toBe(exit);
      expect(Check(schema, document)).toBe(true);
      expect(document).toMatchObject({
        rehearsal: {
          mode: 'rehearsal',
          cost: 'unknown',
          gate: { ms: 3900, measured: 2 },
          tasks: 2,
        },
      });
    },
  );
});
