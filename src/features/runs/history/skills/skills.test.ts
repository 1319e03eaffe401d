import { describe, expect, it } from 'vitest';
import { attempt } from '../../../../../test/surfaces/cli/fake.ts';
import type { work } from '../../contracts/index.ts';
import { failureText } from '../../core/index.ts';
import { classifyFailures, normalizeFailureMessage } from './failure-kinds.ts';
import { redacted } from './redaction.ts';
import { parseSkill, SKILL_NAME, skillName, skillText } from './skill-file.ts';

function kindsOf(violations: work.Violation[], tail = ''): string[] {
  const verdicts = [{ check: 'npm test', status: 'red', exitCode: 1, tail } as work.CheckVerdict];
  const failure = failureText({ violations, verdicts });
  return classifyFailures(attempt({ outcome: 'refused', violations, failure })).map(
    ({ kind }) => kind,
  );
}

describe('grouping check failures by kind', () => {
  it.each([
    [
      "src/a.ts(3,7): error TS2322: Type 'string' is not assignable",
      "lib/ü/b.tsx(40,1): error TS2322: Type 'Foo[]' is not assignable",
    ],
    [
      'app/x.py:1:80: E501 line too long (91 > 79 characters)',
      'y.py:22:80: E501 line too long (120 > 79 characters)',
    ],
    [
      './main.go:5:2: "os" imported and not used',
      'cmd/run/x.go:15:2: "net/http" imported and not used',
    ],
    [
      'cannot open /tmp/a1/out after 12.5s at 0x7ffe',
      'cannot open /var/b/in after 300ms at 0x1234',
    ],
  ])('treats %s and %s as the same kind', (one, other) => {
    expect(normalizeFailureMessage(one)).toBe(normalizeFailureMessage(other));
  });

  it('keeps error codes, rule names and words with an apostrophe apart', () => {
    const messages = [
      'error TS2322',
      'error TS2345',
      'x (import/order)',
      'x (import/first)',
      "don't log, it's slow",
      "don't wait, it's slow",
    ];
    expect(new Set(messages.map(normalizeFailureMessage)).size).toBe(messages.length);
  });

  it("reads the check's output only when no finding or test is named", () => {
    const red = { rule: 'green-turned-red', detail: 'npm test: exit code 1' } as const;
    const output =
      '> app@1 test\n> node check.js\n\nchecking\nError: 3 routes are not in openapi.yaml\nnpm error code 1';
    expect(kindsOf([red], output)).toEqual(['Error: <n> routes are not in <file>']);
    expect(kindsOf([{ rule: 'test-failed', detail: 'npm test: is sorted' }, red], output)).toEqual([
      'test-failed: npm test: is sorted',
    ]);
    expect(kindsOf([red, { rule: 'secret', detail: 'a' }], output)).toEqual([]);
    expect(kindsOf([red])).toEqual([]);
  });

  it.each([
    [{ detail: 'npm test: worse', subject: 'test-count' }, 'Error: no route'],
    [{ detail: 'npm test: the number of failing tests rose from 1 to 2' }, 'Error: no route'],
    [
      { detail: 'stops if more tests fail', subject: 'new-test' },
      'test-failed: stops if more tests fail',
    ],
  ])('reads the output if only the count of failing tests is known: %j', (violation, kind) => {
    expect(kindsOf([{ rule: 'test-failed', ...violation }], 'Error: no route')).toEqual([kind]);
  });
});

describe('redaction', () => {
  it.each([
    ["+const password = 'correct horse battery';", 'horse'],
    ['+  api_key: hunter2hunter', 'hunter2'],
    ['connect to postgres://app:s3cr3tpass@db/app failed', 's3cr3tpass'],
    ['id AKIAIOSFODNN7EXAMPLE', 'IOSFODNN7'],
    ['+-----BEGIN RSA PRIVATE KEY-----\n+abc\n+-----END RSA PRIVATE KEY-----', 'abc'],
    ['it printed opensesame', 'opensesame'],
  ])('masks the secret in %s', (text, secret) => {
    expect(redacted(text, { DEPLOY_TOKEN: 'opensesame' })).not.toContain(secret);
  });

  it('leaves ordinary code alone', () => {
    const code =
      "--- a/src/features/user-profile/settings-page.ts\n+import { readSettings } from './read-settings.ts';";
    expect(redacted(code, {})).toBe(code);
  });
});

describe('SKILL.md', () => {
  it.each(['a: "b" #c --- <file>', 'ошибка сборки', 'x'.repeat(300), '<n> '.repeat(75)])(
    'is generated in a valid format for the failure message %s',
    (kind) => {
      const lesson = { kind, message: kind, task: '', title: 'a\n---', run: '1', at: 0, fix: null };
      const text = skillText(kind, [{ lesson, diff: '+```\n+x' }]);
      expect(skillName(kind)).toMatch(SKILL_NAME);
      expect(parseSkill(skillName(kind), text)).toEqual({
        description: expect.not.stringMatching(/[<>]/),
      });
      expect(text).toContain('````diff\n+```\n+x\n````');
    },
  );
});
