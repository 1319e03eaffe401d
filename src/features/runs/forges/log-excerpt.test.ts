import { describe, expect, it } from 'vitest';
import { logExcerpt } from './log-excerpt.ts';

const noise = (word: string, count = 300) =>
  Array.from({ length: count }, (_, i) => `${word} line ${i}`);
const stamped = (lines: string[], stream = ' ') =>
  lines.map((line) => `2026-05-22T10:24:08.6358306Z${stream}${line}\n`).join('');
const section = (edge: string, name: string) => `section_${edge}:1795086967:${name}\r\u001B[0K`;
const ERROR = '\u001B[31mAssertionError: expected 7 to be 6\u001B[0m';

const gitLab = (output: string[]) => [
  section('start', 'step_script'),
  ...output,
  `${section('end', 'step_script')}${section('start', 'after_script')}\u001B[36;1mRunning after_script`,
  ...noise('clean-up'),
  `${section('end', 'after_script')}\u001B[31;1mERROR: Job failed: exit code 1`,
];
const LOGS: Record<string, (output: string[]) => string> = {
  'GitHub Actions': (output) =>
    stamped([
      '##[group]Run actions/checkout@v4',
      'set-up error: retried',
      '##[group]Run npm test',
      '##[endgroup]',
      ...output,
      '##[error]Process completed with exit code 1.',
      'Post job cleanup.',
      ...noise('clean-up'),
    ]).replaceAll('\n', '\r\n'),
  'a JavaScript action': (output) =>
    stamped([
      '##[group]Run acme/test@v1',
      ...output,
      '##[error]Tests failed',
      'Post job cleanup.',
      ...noise('clean-up'),
    ]),
  'Gitea Actions': (output) =>
    stamped([...output, '  ❌  Failure - Main npm test', ...noise('clean-up'), '🏁  Job failed']),
  GitLab: (output) => gitLab(output).join('\n'),
  'GitLab with timestamps': (output) => stamped(gitLab(output), ' 01O '),
};

describe("the excerpt of a failed CI job's log", () => {
  it.for(Object.keys(LOGS))(
    'keeps the error in a log of %s, wherever it is in the failed step, and drops set-up and clean-up output',
    (name) => {
      for (const following of [0, 3, 300]) {
        for (const charsMax of [200, 999, 1000, 6000, 100_000]) {
          const log = LOGS[name]([...noise('passing'), ERROR, ...noise('passing', following)]);
          // A client returns an excerpt, which its caller shortens again.
          for (const excerpt of [
            logExcerpt(log, charsMax),
            logExcerpt(logExcerpt(log, 4000), charsMax),
          ]) {
            expect(excerpt.length).toBeLessThanOrEqual(charsMax);
            expect(excerpt).toContain('AssertionError: expected 7 to be 6\n');
            expect(excerpt).toContain('[…]');
            expect(excerpt).toMatch(/exit code 1|Tests failed|Failure - Main/);
            expect(excerpt).not.toMatch(/set-up|clean-up|2026|01O|section_|group\]|\[\d+m|\r/);
          }
        }
      }
    },
  );

  it('shows the first and the last failed step', () => {
    const step = (name: string) => [
      `##[group]Run ${name}`,
      `${name} broke`,
      '##[error]Process completed with exit code 1.',
    ];
    expect(
      logExcerpt(stamped([...step('lint'), ...step('docs'), ...step('test')]), 1000).split('\n'),
    ).toEqual([
      'Run lint',
      'lint broke',
      '##[error]Process completed with exit code 1.',
      '[…]',
      'Run test',
      'test broke',
      '##[error]Process completed with exit code 1.',
    ]);
  });

  it('keeps the first error and the end of a log in an unknown format, and the whole of a short log', () => {
    const log = [
      ...noise('before'),
      'main.c:3: error: unknown type',
      ...noise('after'),
      'Finished',
    ].join('\n');
    expect(logExcerpt(log, 200)).toMatch(
      /^\[…\]\n.*main\.c:3: error: unknown type\n.*\[…\].*Finished$/s,
    );
    expect(logExcerpt(noise('plain').join('\n'), 40)).toBe('[…]\nplain line 298\nplain line 299');
    expect(logExcerpt('10%\r100%\r\n\u0000done\n', 200)).toBe('100%\ndone');
    expect(logExcerpt('', 200)).toBe('');
  });

  it('never exceeds its length limit, even if the log is one long line', () => {
    const log = `${'😀'.repeat(500)} Error: broken ${'😀'.repeat(500)}`;
    for (let charsMax = 0; charsMax < 300; charsMax++) {
      const excerpt = logExcerpt(log, charsMax);
      expect(excerpt.length <= charsMax).toBe(true);
      expect(excerpt.isWellFormed()).toBe(true);
    }
    expect(logExcerpt(log, 200)).toContain('Error: broken');
  });
});
