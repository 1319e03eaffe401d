import { expect, it } from 'vitest';
import { work } from '../contracts/index.ts';
import { newAttempt, newTask } from './records.ts';
import { dependencyResults, readyTaskResult } from './results.ts';

const spec = (id: string, needs: string[] = []): work.TaskSpec => ({
  ...work.WITHOUT_GOAL,
  id,
  title: id,
  text: '',
  needs,
  claims: [],
  checks: [],
  agent: null,
  estimate: 1,
  given: true,
});
const attempt = (outcome: work.AttemptRecord['outcome'], path: string): work.AttemptRecord => ({
  ...newAttempt({ fence: 1, agent: 'a', base: '', tier: 1 }, 0),
  outcome,
  files: [{ path, status: 'renamed', added: 1, removed: 0, binary: false }],
  filesTotal: 3,
});
const readyTask = (id: string): work.TaskRecord => ({
  ...newTask(spec(id), 0),
  state: 'landed',
  commit: 'c'.repeat(40),
});

it('the result of a task that an earlier release landed lists the files of its landed attempt, and a held task has none', () => {
  const attempts = [attempt('landed', 'good.js'), attempt('outscored', 'other.js')];
  expect(readyTaskResult({ ...readyTask('a'), attempts })).toMatchObject({
    files: [{ path: 'good.js', status: 'modified' }],
    filesOmitted: 2,
  });
  expect(readyTaskResult({ ...readyTask('a'), state: 'held', attempts })).toBeNull();
});

it('limits the size of the results that a task receives from 256 dependencies, and counts the omitted ones', () => {
  const files = Array.from({ length: 30 }, (_, i) => ({
    path: `src/file-${i}.js`,
    status: 'added' as const,
  }));
  const landedChange = { files, filesOmitted: 0, signatures: [], signaturesOmitted: 0 };
  const tasks = new Map(
    Array.from({ length: 256 }, (_, i) => [`t${i}`, { ...readyTask(`t${i}`), landedChange }]),
  );
  const { results, resultsOmitted } = dependencyResults(spec('last', [...tasks.keys()]), tasks);
  expect(JSON.stringify(results).length).toBeLessThan(50 * 1024);
  expect(results.length + resultsOmitted).toBe(256);
  expect(results[0]).toMatchObject({ files });
  expect(results.at(-1)).toMatchObject({ files: [], filesOmitted: 30 });
});
