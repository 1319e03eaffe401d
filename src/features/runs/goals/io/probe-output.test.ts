import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { work } from '../../contracts/index.ts';
import { readJudgeAnswer, readProbeLine } from './probe-output.ts';

const finding = { kind: 'slow', title: 'a.test.js takes 4 s', show: 'node --test a.test.js' };

describe('a line of probe output', () => {
  it('is parsed with defaults for missing fields', () => {
    expect(
      readProbeLine(JSON.stringify({ finding: { ...finding, line: 3, extra: 1 } }), 'health'),
    ).toEqual({
      kind: 'finding',
      finding: { ...finding, detail: '', path: null, line: 3 },
    });
    expect(readProbeLine('{"progress": {"done": 12, "of": 30}}', 'health')).toEqual({
      kind: 'progress',
      done: 12,
      of: 30,
    });
    expect(readProbeLine('{"progress": {"done": -1}}', 'health')).toMatchObject({ kind: 'bad' });
    expect(readProbeLine(JSON.stringify({ note: 'nothing was slow' }), 'health')).toEqual({
      kind: 'note',
      note: 'nothing was slow',
    });
    expect(
      readProbeLine(
        JSON.stringify({ measure: { name: 'modules', value: 3, text: '3 modules' } }),
        'health',
      ),
    ).toEqual({
      kind: 'measure',
      measure: { name: 'modules', value: 3, unit: '', text: '3 modules' },
    });
    expect(readProbeLine('  ', 'health')).toBeNull();
  });

  it('cannot mark its task as written by the user', () => {
    const line = readProbeLine(
      JSON.stringify({ task: { id: 'a', title: 'type a', rivals: ['infer'], given: true } }),
      'types',
    );
    expect(line).toMatchObject({
      kind: 'task',
      task: { id: 'a', goal: 'types', given: false, rivals: ['infer'], needs: [] },
    });
  });

  it('is reported with a reason if it is invalid', () => {
    const why = (value: unknown): string => {
      const line = readProbeLine(
        typeof value === 'string' ? value : JSON.stringify(value),
        'types',
      );
      return line?.kind === 'bad' ? line.why : `read as ${line?.kind}`;
    };
    expect(why('not json')).toContain('not a JSON object');
    expect(why([1])).toContain('not a JSON object');
    expect(why({ finding: { ...finding, show: '' } })).toContain(
      'without the command that shows it',
    );
    expect(why({ finding: { ...finding, kind: 'Very Slow' } })).toContain('not a lower-case word');
    expect(why({ task: { title: 'no id' } })).toContain('id');
    expect(why({ task: { id: 'x', title: 'too much', input: 'i'.repeat(20_000) } })).toContain(
      '/input',
    );
    expect(why({ measure: { name: 'm', value: 'many', text: '' } })).toContain('no number');
    expect(why({ other: 1 })).toContain('neither finding');
  });

  it('never throws or yields a task that the run actor would reject', () => {
    const lines = fc.oneof(
      fc.string(),
      fc.json(),
      fc.record({
        task: fc.record(
          { id: fc.string(), title: fc.string(), claims: fc.array(fc.string()) },
          { requiredKeys: [] },
        ),
      }),
      fc.record({
        finding: fc.record(
          { kind: fc.string(), title: fc.string(), show: fc.anything() },
          { requiredKeys: [] },
        ),
      }),
    );
    fc.assert(
      fc.property(lines, (value) => {
        const line = readProbeLine(
          typeof value === 'string' ? value : JSON.stringify(value),
          'types',
        );
        if (line?.kind === 'task') expect(work.TaskFound.check(line.task)).toBe(true);
        if (line?.kind === 'finding') expect(line.finding.title).not.toMatch(/\n/);
      }),
    );
  });
});

describe('the answer of a judge', () => {
  it('has its fixed findings deduplicated and sorted, with a count of those over the limit', () => {
    expect(readJudgeAnswer('{"closed":["b","a","b"],"refused":[]}')).toEqual({
      closed: ['a', 'b'],
      more: 0,
      refused: [],
    });
    const many = Array.from({ length: 600 }, (_, i) => `item ${i}`);
    expect(readJudgeAnswer(JSON.stringify({ closed: many, refused: [] }))).toMatchObject({
      more: 100,
    });
  });

  it('is treated as invalid, rather than as an acceptance, if it cannot be parsed', () => {
    for (const text of [
      '',
      '[]',
      '{"closed":[]}',
      '{"closed":[],"refused":["no object"]}',
      '{"closed":[],',
    ]) {
      expect(readJudgeAnswer(text), text).toBeNull();
    }
  });
});
