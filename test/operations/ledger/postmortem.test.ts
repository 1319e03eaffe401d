import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { HtmlRenderer, Parser } from 'commonmark';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import {
  buildPostmortem,
  GROUPED_ROWS_MAX,
} from '../../../src/operations/ledger/postmortem/build.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  openRuns,
  Type,
} from '../../../src/entry/index.ts';
import { encodeLedgerHeader } from '../../../src/core/protocol/ledger.ts';
import { blockOf, blocksOf, scratchProject } from '../../manual/examples.ts';
import { documentOf } from '../../features/fleet/running-fleets.ts';

const ERROR = 'card | <img src=x> *declined*\n# [twice](x)';

describe('the post-mortem of a fleet', { timeout: 120_000 }, () => {
  const Pay = defineContract('shop.intent.pay.v1', Type.Object({ cents: Type.Integer() }));
  const pay = agent('pay', { inputs: [Pay] }, ({ cents }) => {
    if (cents === 13) throw new NonRetryableError(ERROR);
  });
  const rule = 'forbid (principal, action == Action::"shop.intent.pay.v1", resource) when';
  const policy = `@id("cap") ${rule} { context.input.cents > 900 }; @approval("large") ${rule} { context.input.cents == 500 };`;
  let project;

  beforeAll(async () => {
    project = scratchProject();
    const [definition, home] = [
      fleet({ name: 'shop', agents: [pay], policy }),
      join(project.directory, '.skein'),
    ];
    let shop = await definition.open({ home });
    for (const cents of [1, 13, 13, 1000, 500]) await shop.send(Pay, { cents });
    await vi.waitUntil(
      async () => (await shop.approvals()).length + (await shop.deadLetters()).length === 4,
      60_000,
    );
    await documentOf(project, 'skein approve --all --yes -m checked');
    await shop.settled();
    const { value: control } = await openRuns(project.directory, { home });
    const { value: halt } = await control.halt({
      scope: 'global',
      level: 'HALTED',
      reason: 'too many declines',
      key: null,
    });
    await shop.send(Pay, { cents: 2 });
    await control.resumeHalt(halt.id, 'fixed', null);
    await shop.settled();
    await shop.close();
    shop = await definition.open({ home });
    await shop.close();
  }, 120_000);

  it('counts events and cites their ledger entries', async () => {
    const { verified, impact, open, halts, timeline } = await documentOf(
      project,
      'skein postmortem shop',
    );
    const counts = Object.fromEntries(
      Object.entries(impact).map(([kind, { count }]) => [kind, count]),
    );
    expect(counts).toMatchObject({
      completed: 3,
      failure: 2,
      denial: 1,
      'dead-letter': 3,
      approval: 1,
      halt: 1,
      resume: 1,
      restart: 1,
    });
    expect(verified).toBe(true);
    expect(open.deadLetters.count).toBe(3);
    expect(open.approvals).toBeNull();
    expect(halts).toMatchObject([
      {
        reason: 'too many declines',
        before: { count: 6 },
        during: null,
        recovered: impact.completed.last,
      },
    ]);
    expect(halts[0].timeToRecoverMs).toBe(
      Date.parse(impact.completed.last.at) - Date.parse(halts[0].orderedAt),
    );
    const { first, text } = timeline.find(({ kind }) => kind === 'denial');
    const { body } = await documentOf(
      project,
      `skein verify ${first.ledger} --proof ${first.entry}`,
    );
    expect(text).toEqual(expect.stringContaining('cap'));
    expect(Buffer.from(body, 'hex').toString()).toEqual(expect.stringContaining('by cap'));
  });

  it('is Markdown in which an error message stays text', async () => {
    expect(
      await project.run(
        blockOf(blocksOf('docs/reference/audit.md#write-a-post-mortem'), { language: 'sh' }),
      ),
    ).toMatchObject({
      code: 0,
    });
    const markdown = project.read('postmortem.md');
    expect(new HtmlRenderer().render(new Parser().parse(markdown))).toContain(
      'card | &lt;img src=x&gt; *declined* # [twice](x)',
    );
    expect(markdown).toContain('card \\|');
  });

  it.each([
    ['shpo', 4, 'there is no run, fleet or ledger named shpo'],
    ['--since 2026-03-01T09:00', 2, 'a time with a zone'],
  ])('refuses `%s`', async (args, code, what) => {
    expect((await documentOf(project, `skein postmortem ${args}`, code)).what).toContain(what);
  });

  it('reports a tampered ledger and exits with 1', async () => {
    const hosts = join(project.directory, '.skein/hosts');
    using store = new DatabaseSync(join(hosts, readdirSync(hosts)[0], 'store.db'));
    store.exec('UPDATE host SET ledger_length = ledger_length + 1');
    const { code, stdout } = await project.run('skein postmortem --markdown');
    expect(code).toBe(1);
    expect(stdout).toEqual(expect.stringContaining('**Verification failed'));
  });
});

it(
  'the post-mortem of a run has its failed attempts and its landing',
  { timeout: 120_000 },
  async () => {
    const project = scratchProject({
      git: true,
      files: { 'tasks.md': '- [ ] Greet (id: greet)\n- [ ] Fail (id: fail)\n' },
    });
    await documentOf(
      project,
      `skein run tasks.md --agent 'sh:echo "$SKEIN_TASK" | grep Greet > hello.txt' --check true`,
      1,
    );
    const { impact, timeline } = await documentOf(project, 'skein postmortem 1');
    expect(impact.failure.count).toBe(3);
    expect(impact.completed.count).toBe(1);
    expect(timeline.find(({ kind }) => kind === 'failure').text).toMatch(
      /^Attempt 1 of .* at task fail did not pass/,
    );
  },
);

describe('from the entries of several hosts', () => {
  const ids = {
    commit: 1,
    incarnation: 1,
    id: '1'.repeat(32),
    causation: null,
    host: '1'.repeat(12),
    realmHash: new Uint8Array(16),
  };
  const build = (ledgers, period = {}) => {
    const sources = Object.entries(ledgers).map(([name, rows]) => {
      const entries = rows.map(([time, kind, fields], index) => {
        const body = fields && Buffer.from(JSON.stringify(fields));
        return {
          index,
          body,
          header: encodeLedgerHeader({ ...ids, kind, index, time, bodyLength: body?.length ?? 0 }),
        };
      });
      return {
        name,
        length: () => entries.length,
        read: async (from, count) => entries.slice(from, from + count),
      };
    });
    const verdicts = sources.map(({ name, length }) => ({
      name,
      sound: true,
      entries: length(),
      witnessed: 0,
      finding: null,
    }));
    return buildPostmortem(
      sources,
      { ledgers: verdicts, findings: [] },
      { since: -Infinity, until: Infinity, ...period },
    );
  };
  const halt = { epoch: 1, scope: 'global', state: 'HALTED', by: 'risk', reason: '', at: 1000 };
  const lift = { ...halt, epoch: 2, state: 'RUNNING', ends: 1, at: 5000 };
  const done = { agent: 'a', said: [] };

  it('a halt is listed once, and takes as long as its slowest host', async () => {
    const ledgers = {
      a: [
        [1010, 'halt', halt],
        [5010, 'halt', lift],
        [5400, 'decision', done],
      ],
      b: [
        [1100, 'decision', done],
        [1250, 'halt', halt],
        [1300, 'decision', done],
        [5020, 'halt', lift],
        [5030, 'decision', null],
      ],
    };
    const { halts, timeline, ledgers: accounts } = await build(ledgers);
    expect(timeline.map(({ kind }) => kind)).toEqual(['halt', 'resume']);
    expect(halts).toMatchObject([
      {
        timeToHaltMs: 250,
        applied: { ledger: 'b', entry: 1 },
        lifted: { afterMs: 4000 },
        timeToRecoverMs: 4400,
      },
    ]);
    expect(halts[0].during.count).toBe(1);
    expect(accounts[1].unreadable).toBe(1);
    expect((await build(ledgers, { until: 2000 })).halts).toMatchObject([
      { lifted: null, timeToRecoverMs: null },
    ]);
    expect((await build(ledgers, { since: 6000 })).halts).toEqual([]);
  });

  it('a timeline at its row limit counts the omitted events, and still lists a feature flag change', async () => {
    const failures = Array.from({ length: GROUPED_ROWS_MAX + 7 }, (_, n) => [
      n,
      'decision',
      { agent: `a${n}`, took: 't', failed: 'x' },
    ]);
    const flag = [
      9000,
      'decision',
      { flag: 'hedging', value: false, percent: 10, by: 'ops', reason: 'costly' },
    ];
    const { timeline, omitted, impact } = await build({ a: [...failures, flag] });
    expect(timeline.length).toEqual(GROUPED_ROWS_MAX + 1);
    expect(omitted).toBe(7);
    expect(impact.failure.count).toEqual(GROUPED_ROWS_MAX + 7);
    expect(timeline.at(-1).text).toBe(
      'ops set the flag hedging to false for 10 % of the messages: "costly"',
    );
  });
});
