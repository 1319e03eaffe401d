import { describe, expect, it } from 'vitest';
import { work } from '../../contracts/index.ts';
import {
  admitFoundTasks,
  trimProbeResult,
  tasksForFailingChecks,
  TASKS_MAX,
} from './found-tasks.ts';

const task = (id: string, needs: string[] = []): work.TaskSpec => ({
  id,
  title: `do ${id}`,
  text: '',
  needs,
  claims: [],
  checks: [],
  agent: null,
  estimate: 0,
  given: true,
  ...work.WITHOUT_GOAL,
});

describe("adding a probe's tasks to a run", () => {
  it('assigns unique ids and updates the dependencies', () => {
    const { tasks, refused } = admitFoundTasks(
      [task('a'), task('a'), task('b', ['a', 'given'])],
      'types',
      new Set(['a', 'given']),
    );
    expect(tasks.map(({ id, needs, given, goal }) => [id, needs, given, goal])).toEqual([
      ['a-2', [], false, 'types'],
      ['a-3', [], false, 'types'],
      ['b', ['a-3', 'given'], false, 'types'],
    ]);
    expect(refused).toEqual([]);
  });

  it('rejects tasks that depend, directly or indirectly, on a missing task', () => {
    const { tasks, refused } = admitFoundTasks(
      [task('a', ['b']), task('b', ['ghost']), task('c')],
      'types',
      new Set(),
    );
    expect(tasks.map(({ id }) => id)).toEqual(['c']);
    expect(refused).toEqual([
      'task a needs b, which does not exist',
      'task b needs ghost, which does not exist',
    ]);
  });

  it('respects the task limits of the probe and the run, and counts the omitted tasks', () => {
    const many = Array.from({ length: 600 }, (_, i) => task(`t${i}`));
    expect(admitFoundTasks(many, 'types', new Set()).tasks).toHaveLength(500);
    expect(admitFoundTasks(many, 'types', new Set()).refused).toEqual([
      '100 more tasks were dropped: the run has reached its task limit',
    ]);
    const full = new Set(Array.from({ length: TASKS_MAX - 1 }, (_, i) => `x${i}`));
    expect(admitFoundTasks(many, 'types', full).tasks).toHaveLength(1);
  });
});

it('the record of a probe keeps the findings that fit into it and counts the rest', () => {
  const finding = {
    kind: 'slow',
    title: 'x'.repeat(1000),
    detail: '',
    path: null,
    line: null,
    show: 'npm test',
  };
  const findings = Array.from({ length: 500 }, () => finding);
  const kept = trimProbeResult({
    findings,
    more: 7,
    tasks: [task('a')],
    measures: [],
    notes: [],
    durationMs: 1,
  });
  expect(kept.findings.length + kept.more).toBe(507);
  expect(JSON.stringify(kept).length).toBeLessThan(128 * 1024);
  expect(kept).not.toHaveProperty('tasks');
});

it('a failing or hanging check becomes a task that describes the failure and the goal', () => {
  const verdict = {
    cause: '',
    passed: 3,
    failed: 0,
    skipped: 0,
    findings: 0,
    durationMs: 1,
    cached: false,
  };
  const verdicts: work.VerdictSummary[] = [
    { ...verdict, check: 'npm test', status: 'red', failed: 1, cause: 'fails: adds' },
    { ...verdict, check: 'TZ=UTC npm test', status: 'red', failed: 1, cause: 'fails: adds' },
    { ...verdict, check: 'npm run lint', status: 'green' },
    { ...verdict, check: 'npm: test', status: 'timed-out' },
    { ...verdict, check: 'make', status: 'unavailable' },
  ];
  const tasks = tasksForFailingChecks({ verdicts }, [
    { check: 'npm test', lines: ['adds two numbers'] },
  ]);
  expect(tasks.map(({ id, title, mends, given, goal }) => [id, title, mends, given, goal])).toEqual(
    [
      [
        'red-npm-test',
        'make `npm test` pass; the same tests fail in 1 more check',
        'npm test',
        false,
        'red',
      ],
      ['red-npm-test-2', 'make `npm: test` pass', 'npm: test', false, 'red'],
    ],
  );
  expect(tasks[0]!.text).toBe(
    '`npm test` fails, 1 failing test, fails: adds on the base commit. The same tests fail in TZ=UTC npm test. Repair the code, not the check.\n\nadds two numbers',
  );
});
