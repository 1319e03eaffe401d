// How the run's summary and `skein status` show dismissed tasks, and many finished ones.
import { describe, expect, it } from 'vitest';
import { runReportLines } from '../../../src/surfaces/cli/run/report.ts';
import { statusText } from '../../../src/surfaces/cli/run/status-text.ts';
import { summarise } from '../../../src/surfaces/shared/summary.ts';
import { waitingLines } from '../../../src/surfaces/shared/waiting-tasks.ts';
import { attempt, T0, task, view } from './fake.ts';

const style = { width: 120, unicode: false, paint: (_tone, text) => text };
const ready = (id, more = {}) => task(id, `Title of ${id}`, { verifiedBy: [], ...more });
const many = (count) => Array.from({ length: count }, (_, i) => ready(`t${i}`));

function shown(tasks, { dismissed = [], run = {}, listsAll = false } = {}) {
  const of = view(tasks, run);
  const context = {
    versions: {},
    now: T0,
    failOnOpen: false,
    agentsFound: [],
    notes: [],
    interrupted: false,
  };
  const summary = summarise(of, { ...context, dismissed: new Set(dismissed) });
  const reading = { view: of, state: 'stored', asOf: T0, processes: [], disk: {} };
  return {
    summary,
    report: runReportLines(summary, style, new Set(), new Set(), listsAll).join('\n'),
    status: statusText({ reading, summary, halts: [] }, T0, style, [], { listsAll }).join('\n'),
  };
}

describe('a dismissed task', () => {
  it('is not ready, and is no reason to land the run', () => {
    const { summary, report } = shown([ready('a')], { dismissed: ['a'] });
    expect(summary.tasks[0]).toMatchObject({ state: 'landed', dismissed: true });
    expect(report).toMatch(/ready {2}0 of 1 task\n\ndismissed {2}1 task\n {2}a /);
    expect(report).not.toContain('skein land');
  });

  it.each([
    ['open', {}],
    ['failed', {}],
    ['held', { phase: 'stopped', reason: 'review' }],
    ['needs-input', { phase: 'stopped', reason: 'input' }],
  ])('does not fail the run if it is %s', (state, run) => {
    const tasks = [ready('a'), task('b', 'B', { state })];
    expect(shown(tasks, { run }).summary.exit.code).toBe(1);

    const { summary, report } = shown(tasks, { dismissed: ['b'], run });
    expect(summary.exit).toEqual({ code: 0, why: 'all remaining tasks landed; 1 dismissed' });
    expect(report).not.toMatch(/not done|needs review|needs input|skein review|skein resume/);
  });

  it('does not excuse the tasks that it blocks', () => {
    const tasks = [task('a', 'A', { state: 'open' }), task('b', 'B', { state: 'blocked' })];
    expect(shown(tasks, { dismissed: ['a'] }).summary.exit).toEqual({
      code: 1,
      why: '1 task is not done: b',
    });
  });
});

describe.each(['report', 'status'])('the ready tasks in the text of the %s', (surface) => {
  it('are listed up to ten, or on request', () => {
    expect(shown(many(10))[surface]).toContain('Title of t9');
    expect(shown(many(250), { listsAll: true })[surface]).toContain('Title of t249');
  });

  it('take as many lines for sixty as for eleven', () => {
    const text = shown(many(60))[surface];
    expect(text).toMatch(
      /60 ready: 60 unproven\n.*all of them: unproven: no regression\n.*list them: skein .* --all/,
    );
    expect(text.split('\n')).toHaveLength(shown(many(11))[surface].split('\n').length);
  });

  it('keep their warnings, and do not crowd out a task that needs attention', () => {
    const flagged = [{ kind: 'dependency', detail: 'adds left-pad' }];
    const lines = { total: 3, ran: 2, notRun: [{ path: 'billing.js', from: 3, to: 3 }] };
    const text = shown([
      ...many(250),
      ready('risky', {
        attempts: [attempt({ outcome: 'landed', flagged })],
        accepted: [{ kind: 'ci', detail: 'ci.yml' }],
      }),
      ready('weak', { evidence: { label: 'unverified', lines, notMeasured: [] } }),
      task('broken', 'Title of broken', { state: 'open' }),
    ])[surface];
    expect(text).toContain('risky: dependency: adds left-pad');
    expect(text).toContain('risky: allowed in advance (ci)');
    expect(text).toContain('weak: no test runs billing.js:3');
    expect(text).toContain('Title of broken');
  });
});

it('the list of tasks that need a person counts more than ten ready ones by run', () => {
  const entry = (kind, run, id) => ({
    kind,
    run,
    task: id,
    title: id,
    label: 'verified',
    detail: '',
    next: `next-${id}`,
  });
  const tasks = [
    entry('change', '2', 'held'),
    ...many(11).map(({ spec }, i) => entry('ready', i < 4 ? '2' : '1', spec.id)),
  ];
  const text = waitingLines(tasks, [], style, { listCommand: 'skein status --all' }).join('\n');
  expect(text).toMatch(
    /next-held\n.*4 ready in run 2 +4 verified.*\n.*7 ready in run 1.*\n.*skein status --all/,
  );
});
