import { describe, expect, it } from 'vitest';
import { evidenceLines, evidenceMarkdown } from './evidence-text.ts';

const trials = (caught, survivors = [], more = {}) => ({
  total: caught + survivors.length,
  caught,
  survived: survivors.length,
  unbuildable: 0,
  survivors,
  ...more,
});
const range = (from, to, path = 'billing.js') => ({ path, from, to });
const reproduction = {
  status: 'passes',
  author: 'a',
  paths: [],
  total: 4,
  tests: [],
  failed: 0,
  failing: [],
  detail: '',
};
const STRONG = {
  lines: { total: 31, ran: 31, notRun: [] },
  hunks: trials(3),
  mutants: trials(6),
  notMeasured: [],
};
const OUT_OF_TIME = 'the time budget ran out';

describe('evidenceLines', () => {
  it('gives the counts of a confirmed change', () => {
    expect(evidenceLines({ ...STRONG, reproduction })).toEqual([
      'reproduction: 4 tests failed before and pass now',
      '31 of 31 changed lines ran; 3 of 3 reverted hunks and 6 of 6 mutants were caught',
    ]);
  });

  it('says of each migration how far it was tested', () => {
    const step = { check: 'make db', database: 'MySQL' };
    const applied = [
      { ...step, paths: ['1.sql'], upgrade: 'passed' },
      { ...step, paths: ['2.sql'], upgrade: 'untested', why: 'the job replaces the database' },
    ];
    const migrations = { paths: ['1.sql', '2.sql', '3.sql'], total: 5, applied };
    expect(evidenceLines({ notMeasured: [], migrations })).toEqual([
      '1.sql: `make db` passed on an empty MySQL',
      "1.sql: the upgrade of the base's database passed",
      '2.sql: `make db` passed on an empty MySQL',
      "2.sql: the upgrade of the base's database is untested: the job replaces the database",
      'nothing applied 3.sql',
      'no check is known to apply 2 more migrations',
    ]);
  });

  it('says nothing about a change without code', () => {
    const none = {
      hunks: trials(0),
      mutants: trials(0),
      notMeasured: [{ what: 'lines', why: 'no coverage tool' }],
    };
    expect(evidenceLines(none)).toEqual([]);
    expect(evidenceMarkdown(none)).toBe('');
  });

  it('lists each location that the tests do not verify once', () => {
    const evidence = {
      lines: { total: 12, ran: 4, notRun: [range(12, 19)] },
      hunks: trials(1, [range(12, 19), range(30, 30)]),
      mutants: trials(0, [
        { path: 'billing.js', line: 13, change: '+ were -' },
        { path: 'billing.js', line: 30, change: '< were <=' },
      ]),
      notMeasured: [],
    };
    expect(evidenceLines(evidence)).toEqual([
      '4 of 12 changed lines ran; 1 of 3 reverted hunks and 0 of 2 mutants were caught',
      'no test runs billing.js:12-19',
      'no test notices the change to billing.js:30',
      'no test would notice if < were <= at billing.js:30',
    ]);
  });

  it('counts the surviving mutants that it does not list', () => {
    const survivors = [1, 3, 5, 7].map((line) => range(line, line, 'a.c'));
    expect(
      evidenceLines({
        hunks: trials(0, survivors, { total: 25, survived: 25 }),
        notMeasured: [],
      })[1],
    ).toBe('no test notices the change to a.c:1, a.c:3, a.c:5 and 22 more');
  });

  it('never counts a mutant or reverted hunk as caught if it was not tried or did not build', () => {
    const evidence = {
      hunks: trials(1, [], { total: 4, unbuildable: 1 }),
      mutants: trials(0, [], { total: 6 }),
      notMeasured: [
        { what: 'lines', why: 'no coverage report was found' },
        { what: 'hunks', why: OUT_OF_TIME },
        { what: 'mutants', why: OUT_OF_TIME },
      ],
    };
    expect(evidenceLines(evidence)).toEqual([
      '1 of 1 reverted hunk was caught',
      'not counted, because the code no longer built: 1 reverted hunk',
      'line coverage not measured: no coverage report was found',
      '2 more hunks and mutants not measured: the time budget ran out',
    ]);
  });

  it('mentions the time budget only briefly in the short form', () => {
    const evidence = {
      ...STRONG,
      mutants: undefined,
      notMeasured: [{ what: 'mutants', why: OUT_OF_TIME }],
    };
    expect(evidenceLines(evidence, 'brief')).toEqual([
      '31 of 31 changed lines ran; 3 of 3 reverted hunks were caught; mutants not measured',
    ]);
  });

  it.each([
    [
      { status: 'fails', failed: 2, failing: ['a', 'b'] },
      ['reproduction: 2 tests fail with the change: a, b'],
    ],
    [
      { status: 'missing', detail: 'its tests pass\nalready' },
      ['no reproduction: its tests pass already'],
    ],
    [
      { total: 1, detail: 'lint fails' },
      [
        'reproduction: 1 test failed before and passes now',
        'the reproduction is not part of the change: lint fails',
      ],
    ],
  ])('describes the reproduction %j', (fields, lines) => {
    expect(
      evidenceLines({ notMeasured: [], reproduction: { ...reproduction, ...fields } }),
    ).toEqual(lines);
  });

  it('shows the tests on which candidates differ', () => {
    const differences = [{ test: 'rounds half up', passes: [4], fails: [2] }];
    expect(
      evidenceLines({
        notMeasured: [],
        candidates: { total: 3, ranked: [4, 2], differences, differencesOmitted: 2 },
      }),
    ).toEqual([
      'attempts 2 and 4 differ on: rounds half up (passed by attempt 4)',
      'the attempts differ on 2 more tests',
    ]);
  });
});

describe('evidenceMarkdown', () => {
  it('keeps test names, paths and output as text', () => {
    const failing = ['<b>@ann</b> closes #1 [x](y)'];
    const evidence = {
      hunks: trials(0, [range(1, 1, 'a_b/__init__.py')]),
      notMeasured: [],
      reproduction: {
        ...reproduction,
        status: 'fails',
        failed: 1,
        failing,
        detail: '\u001b[31m```\n<!-- x -->',
      },
    };
    expect(evidenceMarkdown(evidence).split('\n')).toEqual([
      '- reproduction: 1 test fails with the change: &lt;b>@&#8203;ann&lt;/b> closes #&#8203;1 \\[x\\](y)',
      '- 0 of 1 reverted hunk was caught',
      '- no test notices the change to a_b/\\_\\_init__.py:1',
      '',
      '````text',
      '```',
      '<\u200B!-- x -->',
      '````',
    ]);
  });
});
