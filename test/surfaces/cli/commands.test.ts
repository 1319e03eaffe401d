import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Check } from 'typebox/value';
import { describe, expect, test } from 'vitest';
import { PlanDocument, RunSummary } from '../../../src/surfaces/shared/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { fleetOf, mixed, prepared, skein, T0, task, verdict, view, type World } from './fake.ts';

const plain = { env: { NO_COLOR: '1' } };
const stored = (): Parameters<typeof fleetOf>[0] => {
  const held = mixed();
  return {
    reading: {
      view: { ...held, run: { ...held.run, phase: 'working', reason: '', endedAt: null } },
      state: 'stored',
      asOf: T0 + 65_000,
      processes: [
        {
          task: 'lex',
          pid: 4242,
          command: 'claude -p',
          startedAt: T0 + 5000,
          memoryBytes: 210_000_000,
        },
      ],
      disk: { usedBytes: 1_200_000_000, freeBytes: null },
    },
    rows: [
      {
        run: '12',
        phase: 'interrupted',
        reason: '',
        startedAt: T0,
        tasks: 3,
        landed: 1,
        branch: 'refs/heads/skein/12',
      },
      {
        run: '11',
        phase: 'finished',
        reason: 'done',
        startedAt: T0,
        tasks: 1,
        landed: 1,
        branch: 'refs/heads/skein/11',
      },
    ],
  };
};

describe('skein plan', () => {
  test('shows order, times, critical path, limits and every command, and starts nothing', async () => {
    const world = fleetOf();
    const { code, out } = await skein(['plan', 'tasks.md', '--max-minutes', '10'], {
      ...plain,
      world,
    }).done;
    expect(code).toBe(0);
    expect(world.started.length).toBe(0);
    expect(out).toMatch(/1 {2}parse {2}fix the parser {2}any +0:00-1:30/);
    expect(out).toMatch(/2 {2}docs +write it down +claude +1:30-2:00 +after parse/);
    expect(out).toContain('critical path: parse → docs');
    expect(out).toContain('one agent is enough: every task needs the one before it');
    expect(out).toMatch(/time +10 min +flag/);
    for (const command of prepared().commands) expect(out).toContain(command.command);
    expect(out).toContain('  --agent codex\n      codex exec --json {prompt}\n');
  });

  test('shows which kinds of change land without review, what the sandbox may access, and the reviewing agent', async () => {
    const { spec } = prepared();
    const granted = {
      allow: ['ci'],
      access: { read: ['~/.aws'], files: ['.env.test'], services: ['5432'] },
      passEnv: ['DB_URL'],
    };
    const tasks = [{ ...task('parse', 'fix the parser').spec, allow: ['dependency'] }];
    const world = fleetOf({
      plan: {
        ok: true,
        value: prepared({ spec: { ...spec, ...granted, tasks, reviewer: spec.agents[0] } }),
      },
    });
    const { out } = await skein(['plan'], { ...plain, world }).done;
    expect(out.replaceAll(/ +/g, ' ')).toContain(
      'allowed\n without review ci\n without review dependency (task parse)\n hidden paths ~/.aws\n ignored files .env.test\n local services 5432\n variables DB_URL\n',
    );
    const document = JSON.parse((await skein(['plan', '--json'], { ...plain, world }).done).out);
    expect(Check(PlanDocument, document)).toBe(true);
    expect(document).toMatchObject({
      ...granted,
      reviewer: { name: spec.agents[0].name },
      tasks: [{ allow: ['dependency'] }, {}],
    });
  });

  test('shows limits and their sources without truncation', async () => {
    const { spec } = prepared();
    const [all, each] = [{ memory: 20_220_867_379, cost: 20_000_000 }, { memory: 10_110_433_689 }];
    const plan = prepared({
      spec: { ...spec, sandbox: 'none', limits: { ...spec.limits, costMax: null, all, each } },
    });
    const { out } = await skein(['plan'], {
      ...plain,
      world: fleetOf({ plan: { ok: true, value: plan } }),
    }).done;
    for (const whole of [
      '$20.00',
      '10.1 GB per attempt, 20.2 GB per run',
      'none: git changes are only detected',
    ]) {
      expect(out).toContain(`  ${whole}\n`);
    }
  });

  test('never truncates a command, however narrow the terminal', async () => {
    const command = `npm run ${'verify-everything-'.repeat(12)}`;
    const plan = prepared({
      commands: [{ what: 'check', name: 'x', command, source: 'package.json' }],
    });
    const { out } = await skein(['plan'], {
      ...plain,
      width: 60,
      world: fleetOf({ plan: { ok: true, value: plan } }),
    }).done;
    expect(out).toContain(command);
  });

  test('prints one JSON document for scripts', async () => {
    const { out } = await skein(['plan', '-m', 'fix it'], { tty: 'none' }).done;
    expect(Check(PlanDocument, JSON.parse(out))).toBe(true);
    expect(JSON.parse(out)).toMatchObject({
      attemptsMost: 6,
      costCap: 5_000_000,
      criticalPath: ['parse', 'docs'],
    });
  });

  test('passes its options to the runtime', async () => {
    const world = fleetOf();
    const args = [
      'plan',
      'tasks.md',
      '-m',
      'fix #12',
      '-a',
      './fix.sh {task}',
      '--max-agents',
      '2',
      '--max-cost',
      '2.50',
      '--no-sandbox',
    ];
    await skein(args, { world }).done;
    expect(world.requests[0]).toMatchObject({
      cwd: '/nowhere/src',
      tasksFile: 'tasks.md',
      messages: ['fix #12'],
      agents: [{ name: 'fix.sh', spec: './fix.sh {task}' }],
      agentsMax: 2,
      costMax: 2_500_000,
      wallTimeMs: null,
      sandbox: false,
    });
  });
});

describe('commands that lift a restriction', () => {
  const row = {
    id: 'halt/5',
    scope: 'run/12',
    by: 'ada',
    reason: 'bad key',
    at: 0,
    confirmed: [],
  } as const;
  const over = {
    id: 'halt/5',
    scope: 'run/12',
    over: true,
    confirmed: ['operator'],
    needs: 1,
    until: null,
    share: 10,
    still: [],
  };
  const said = {
    entry: null,
    at: 0,
    incarnation: 0,
    commit: 0,
    kind: 'acknowledged',
    who: 'warden run/12',
    what: 'stopped lex',
  };
  const world = (level: 'HALTED' | 'FROZEN', done: string[]): World =>
    fleetOf({
      halts: async () => ({ ok: true, value: [{ ...row, level }] }),
      explain: async () => ({ ok: true, value: { subject: 'halt/5', lines: [said], left: 0 } }),
      raised: async () => ({
        ok: true,
        value: [{ what: 'costMax', from: 20_000_000, to: 50_000_000 }],
      }),
      resumeHalt: async (_, reason) => (
        done.push(reason === 'thaw' ? 'thawed' : 'resumed'),
        { ok: true, value: over }
      ),
      resume: async () => (
        done.push('raised'),
        { ok: false, problem: { kind: 'refused', what: 'enough', details: [], next: '' } }
      ),
    });

  test.each([
    [
      'resumed',
      'HALTED',
      ['resume', 'halt/5'],
      [
        'halt/5: run/12 is HALTED by ada: bad key',
        '  process supervisor run/12 stopped lex',
        'agents resume in stages: 10 %',
      ],
    ],
    [
      'thawed',
      'FROZEN',
      ['thaw', '12'],
      ['halt/5: run/12 is FROZEN', 'all work resumes immediately'],
    ],
    [
      'raised',
      'HALTED',
      ['resume', '12', '--max-cost', '50'],
      ['this raises limits of run 12', 'run budget: 20 USD -> 50 USD'],
    ],
  ] as const)('%s requires a confirmation, a key or --yes', async (what, level, args, question) => {
    const done: string[] = [];
    const call = (more: readonly string[], answer: string | null) =>
      skein([...args, ...more], { ...plain, world: world(level, done), answer }).done;
    const asked = await call([], 'no');
    for (const words of question) expect(asked.err).toContain(words);
    expect(asked.code).toBe(1);
    expect(done).toEqual([]);
    const alone = await call([], null);
    expect(alone.code).toBe(2);
    expect(alone.err.includes(`skein ${args.join(' ')} --yes\n`)).toBe(true);
    expect(done).toEqual([]);
    await call([], 'yes');
    await call(['--yes'], null);
    await call(['--key', 'ann.pem'], null);
    expect(done).toEqual([what, what, what]);
  });

  test('resume applies the daily budget from skein.yaml, but no other limit from it', async () => {
    const repository = temporaryDirectory('day');
    writeFileSync(join(repository, 'skein.yaml'), 'limits: { cost: 3, cost-day: 5 }\n');
    const asked: unknown[] = [];
    const here = fleetOf({
      repository,
      raised: async () => ({ ok: true, value: [] }),
      resume: async (_, limits) => (
        asked.push(limits),
        { ok: false, problem: { kind: 'refused', what: 'enough', details: [], next: '' } }
      ),
    });
    await skein(['resume', '12'], { world: here }).done;
    rmSync(repository, { recursive: true });
    expect(asked).toMatchObject([{ costMax: null, costDayMax: 5_000_000 }]);
  });

  test('lifting a halt or freeze prints how to resume the runs that it stopped', async () => {
    for (const args of [
      ['resume', 'halt/5'],
      ['thaw', '12'],
    ]) {
      expect(
        (
          await skein([...args, '--yes'], {
            ...plain,
            world: world(args[0] === 'thaw' ? 'FROZEN' : 'HALTED', []),
          }).done
        ).out,
      ).toContain('next:  skein resume 12  (if the halt stopped a run)');
    }
  });
});

describe('inspecting runs', () => {
  test('status shows tasks, pids, memory, disk and cost, and the resume command for a crashed run', async () => {
    const { out } = await skein(['status'], { ...plain, world: fleetOf(stored()) }).done;
    expect(out).toContain('run 12  interrupted  1/3 done  1 not done');
    expect(out).toContain('\n  skein resume 12\n');
    expect(out).toMatch(/lex {2}pid 4242 {2}claude -p {2}210 MB {2}1:00/);
    expect(out).toMatch(/✓ {2}parse {2}fix the parser +ready/);
    expect(out).toMatch(/○ {2}lex +speed up the lexer.* not done/);
    expect(out).toMatch(/lex#2 {4}claude {2}rejected +1 min/);
    expect(out).not.toContain('free unknown');
    const document = JSON.parse(
      (await skein(['status', 'skein/12'], { tty: 'none', world: fleetOf(stored()) }).done).out,
    ) as {
      summary: unknown;
    };
    expect(document).toMatchObject({
      state: 'stored',
      disk: { freeBytes: 'unknown' },
      summary: { phase: 'interrupted' },
    });
    expect(Check(RunSummary, document.summary)).toBe(true);
  });

  test('status shows what would block the next run, even after the last one has ended', async () => {
    const lunch = {
      id: 'halt/5',
      scope: 'global',
      level: 'HALTED',
      by: 'ada',
      reason: 'lunch',
      at: 0,
      confirmed: [],
    } as const;
    const reading = { ...stored()!.reading!, view: view([]) };
    const world = fleetOf({
      ...stored(),
      reading,
      halts: async () => ({ ok: true, value: [lunch] }),
    });
    const { out } = await skein(['status'], { ...plain, world }).done;
    expect(out).toMatch(
      /^halt\/5: everything is HALTED by ada: lunch\n {2}to lift it: skein resume halt\/5\n/,
    );
  });

  test('skein runs lists runs newest first and marks those to resume', async () => {
    const { out } = await skein(['runs'], { ...plain, world: fleetOf(stored()) }).done;
    const rows = out.split('\n');
    expect(rows[0]).toBe('12  interrupted  1 of 3 tasks done  2026-01-02 10:00  skein/12');
    expect(rows[1]).toContain('11  finished     1 of 1 task done');
    expect(rows.at(-2)).toBe('skein resume 12');
  });

  test('skein runs open shows the attempts of unfinished tasks and where to continue', async () => {
    const { out } = await skein(['runs', 'open', '12'], { ...plain, world: fleetOf(stored()) })
      .done;
    expect(out).toContain('○ lex  speed up the lexer');
    expect(out).toContain(
      '      check failed  npm test: parse > empty input was green and is red\n',
    );
    expect(out).toContain('      git cherry-pick -n cccccccccccc\n');
  });

  test('prune passes on its limits and changes nothing in a dry run', async () => {
    const seen: unknown[] = [];
    const world = fleetOf({ prune: async (options) => (seen.push(options), ['3', '4']) });
    const { out } = await skein(['runs', 'prune', '--keep', '5', '--dry-run'], { ...plain, world })
      .done;
    expect(seen).toEqual([{ keep: 5, days: 7, dryRun: true }]);
    expect(out).toBe('2 runs would be removed: 3, 4\n');
  });
});

const publish = async () => ({
  ok: true as const,
  value: {
    published: false as const,
    why: 'gh is not installed',
    commands: ['git push -u origin skein/12'],
  },
});

describe('land and pr', () => {
  test('land says how the branch moved, what the checks said, and how to undo it', async () => {
    const report = {
      branch: 'refs/heads/main',
      how: 'fast-forward' as const,
      from: 'a'.repeat(40),
      to: 'b'.repeat(40),
      tasks: ['parse'],
      leftOut: [],
      verdicts: [verdict()],
    };
    const asked: unknown[] = [];
    const world = fleetOf({
      land: async (run, tasks) => (asked.push([run, tasks]), { ok: true, value: report }),
    });
    const { out, code } = await skein(['land', '12', 'parse'], { ...plain, world }).done;
    expect(code).toBe(0);
    expect(asked).toEqual([['12', ['parse']]]);
    expect(out).toContain('main  aaaaaaaaa..bbbbbbbbb (fast-forward)  1 task\n');
    expect(out).toContain('to undo: git switch --no-overwrite-ignore -C main aaaaaaaaaaaa');
    const leftOut = ['a', 'b'].map((id) => ({
      task: id,
      title: id,
      reason: 'unfinished',
      detail: 'it is not finished',
    }));
    const unfinished = fleetOf({
      ...stored(),
      land: async () => ({ ok: true, value: { ...report, leftOut } }),
    });
    expect((await skein(['land', '12'], { ...plain, world: unfinished }).done).out).toContain(
      'not included: 2 unfinished tasks; see skein status 12\n',
    );
  });

  test('land refuses a dirty tree with exit code 1 and advice', async () => {
    const problem = {
      kind: 'refused' as const,
      what: 'the working tree has changes: src/a.ts',
      details: [],
      next: 'git stash, then skein land 12',
    };
    const { code, err } = await skein(['land', '12'], {
      ...plain,
      world: fleetOf({ land: async () => ({ ok: false, problem }) }),
    }).done;
    expect(code).toBe(1);
    expect(err).toBe(
      'skein: the working tree has changes: src/a.ts\nnext:  git stash, then skein land 12\n',
    );
  });

  test('pr prints the title and body with changes, verdicts, open tasks and cost if gh is missing', async () => {
    const { out } = await skein(['pr', '12'], {
      ...plain,
      world: fleetOf({ ...stored(), publish }),
    }).done;
    expect(out.split('\n')[0]).toBe('fix the parser');
    expect(out).toContain('- 1 file, +14 -3');
    expect(out).toContain('- npm test: passed (412 tests passed)');
    expect(out).toContain('## Not included');
    expect(out).toContain('Cost: unknown of $5.00');
    expect(out).toContain(
      'no pull request was opened: gh is not installed\ngit push -u origin skein/12',
    );
  });
});

describe('usage errors', () => {
  test.each([
    [['rnu'], 'skein: unknown command "rnu"; did you mean run?'],
    [
      ['run', '--max-minuets', '3'],
      'skein: skein run has no flag --max-minuets; did you mean --max-minutes?',
    ],
    [
      ['run', '--max-agents', '0'],
      'skein: --max-agents is "0", which is not a whole number from 1 to 1024',
    ],
    [['runs', 'shwo'], 'skein: skein runs has no subcommand "shwo"; did you mean show?'],
    [['status', 'latest'], 'skein: "latest" is not a run number, such as 12'],
    [['run', '--fail-on', 'red'], 'skein: --fail-on accepts only "open" or "none", not "red"'],
  ])('%j exits with 2 and suggests a correction', async (args, first) => {
    const { code, out, err } = await skein(args, plain).done;
    expect(code).toBe(2);
    expect(out).toBe('');
    expect(err.split('\n')[0]).toEqual(first);
    expect(err).toContain('next:  ');
  });
});
