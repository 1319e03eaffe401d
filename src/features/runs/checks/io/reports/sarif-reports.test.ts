import { describe, expect, it } from 'vitest';
import type { work } from '../../../contracts/index.ts';
import { findRegressions } from '../../../verdict/core/landing-rule.ts';
import { readSarif } from '../parse/sarif.ts';
import { watchSarif, withScan } from './sarif-reports.ts';
import { notRunVerdict } from '../verdicts.ts';

const log = (...runs: object[]): string => JSON.stringify({ version: '2.1.0', runs }, null, 2);
const at = (artifactLocation: object, startLine = 1) => ({
  locations: [{ physicalLocation: { artifactLocation, region: { startLine } } }],
});
const result = (more: object = {}) => ({
  ruleId: 'r',
  message: { text: 'm' },
  ...at({ uri: 'a.js' }),
  ...more,
});

async function verdict(
  stdout: string | Buffer,
  exitCode = 0,
  more: Partial<work.CheckSpec> = {},
): Promise<work.CheckVerdict> {
  const spec = {
    name: 'scan',
    command: 'scan',
    directory: '',
    kind: 'findings',
    timeout: 1,
    source: '',
    ...more,
  } as const;
  const scan = await (
    await watchSarif(spec, { directory: '/clone', temp: '/temp' })
  )({ stdout: Buffer.from(stdout), truncated: false });
  const plain = {
    ...notRunVerdict(''),
    check: 'scan',
    exitCode,
    status: exitCode === 0 ? 'green' : 'red',
  } as const;
  return scan === null ? plain : withScan(plain, scan);
}

describe('a SARIF log', () => {
  it('gives a result the level of its rule, wherever the rule is defined', () => {
    const rule = (id: string, level: string) => ({ id, defaultConfiguration: { level } });
    const run = {
      tool: {
        driver: { rules: [rule('a', 'note'), rule('b', 'note')] },
        extensions: [{ rules: [rule('c', 'error')] }],
      },
      invocations: [
        {
          ruleConfigurationOverrides: [
            { descriptor: { index: 1 }, configuration: { level: 'error' } },
          ],
        },
      ],
      results: [
        { ruleId: 'a' },
        { ruleId: 'a/sub' },
        { ruleId: 'a', level: 'error' },
        { ruleIndex: 1 },
        { rule: { index: 0, toolComponent: { index: 0 } } },
        { ruleId: 'unknown' },
        { ruleId: 'a', kind: 'informational' },
        { ruleId: 'a', kind: 'pass' },
        { ruleId: 'a', baselineState: 'absent' },
      ],
    };
    const read = readSarif(log(run, { results: [result()] }), '/clone').map(
      ({ rule: id, level }) => `${id} ${level}`,
    );
    expect(read).toEqual([
      'a note',
      'a/sub note',
      'a error',
      'b error',
      'c error',
      'unknown warning',
      'a none',
      'r warning',
    ]);
  });

  it.each([
    [{ uri: './a%20b/%C3%A9.js' }, '/clone/sub/a b/é.js'],
    [{ uri: '100%.js', uriBaseId: '%SRCROOT%' }, '/clone/sub/100%.js'],
    [{ uri: 'a.js', uriBaseId: 'SRC' }, '/clone/my src/a.js'],
    [{ uri: 'file://localhost/clone/a.js', uriBaseId: 'SRC' }, '/clone/a.js'],
    [{ uri: 'file:/clone/a.js' }, '/clone/a.js'],
    [{ index: 0 }, '/clone/b.js'],
  ])('has the artifact location %j resolved to a file path', (location, path) => {
    const originalUriBaseIds = {
      ROOT: { uri: 'file:///clone/' },
      SRC: { uri: 'my%20src/', uriBaseId: 'ROOT' },
    };
    const artifacts = [{ location: { uri: 'b.js', uriBaseId: 'ROOT' } }];
    expect(
      readSarif(log({ originalUriBaseIds, artifacts, results: [at(location)] }), '/clone/sub'),
    ).toMatchObject([{ path }]);
  });

  it('has its message templates expanded, and only its accepted suppressions honoured', () => {
    const tool = {
      driver: { rules: [{ id: 'r', messageStrings: { x: { text: '{0} in {{braces}}' } } }] },
    };
    const results = [
      [{ kind: 'inSource' }],
      [{ status: 'rejected' }],
      [{ status: 'accepted' }, { status: 'underReview' }],
      [],
    ].map((suppressions) => result({ suppressions, message: { id: 'x', arguments: ['v'] } }));
    const read = readSarif(log({ tool, results }), '/clone');
    expect(read.map(({ suppressed }) => suppressed)).toEqual([true, false, false, false]);
    expect(read[0]!.message).toBe('v in {braces}');
  });
});

describe('a check that prints SARIF', () => {
  const one = log({ results: [result()] });

  it.each([
    ['between the lines of a package manager', `\n> scan {x}\n\n${one}\nDone {1}.\n`],
    ['with a byte-order mark and CRLF', `\uFEFF${one.replaceAll('\n', '\r\n')}`],
    ['as UTF-16', Buffer.from(`\uFEFF${one}`, 'utf16le')],
    [
      'on one line, after a JSON log line',
      `{"level":"info"}\n${JSON.stringify(JSON.parse(one))}\n`,
    ],
  ])('fails on a finding although it exits with 0, %s', async (_, stdout) => {
    expect(await verdict(stdout)).toMatchObject({
      status: 'red',
      findings: ['a.js: warning r: m'],
    });
  });

  it('passes when all findings are below the configured severity, even if the scanner exits with 1', async () => {
    expect(await verdict(one, 1, { sarifLevel: 'error' })).toMatchObject({
      status: 'green',
      findings: [],
    });
  });

  it.each([
    ['', 'printed no SARIF'],
    [one.slice(0, -20), 'cannot be used'],
    [one.replace('2.1.0', '2.0.0'), 'its version is "2.0.0"'],
    [log(), 'no runs'],
    [log({ results: null }), 'no list of results'],
    [log({ results: [7] }), 'not an object'],
    [log({ results: [result({ level: 'fatal' })] }), 'unknown level'],
    [
      log({ results: [] }, { results: [], invocations: [{ executionSuccessful: false }] }),
      'reports that it failed',
    ],
    [
      log({
        results: [],
        invocations: [
          { toolExecutionNotifications: [{ level: 'error', message: { text: 'oom' } }] },
        ],
      }),
      'oom',
    ],
    [
      log({
        originalUriBaseIds: { A: { uri: 'a/', uriBaseId: 'A' } },
        results: [at({ uri: 'a', uriBaseId: 'A' })],
      }),
      'refers to itself',
    ],
  ])('has not passed without a usable report (%#)', async (stdout, cause) => {
    expect(await verdict(stdout, 0, { sarif: 'stdout' })).toMatchObject({
      status: 'unavailable',
      cause: expect.stringContaining(cause),
    });
  });

  it('has not passed when it fails without a result, or stops printing SARIF', async () => {
    expect(await verdict(log({ results: [] }), 2)).toMatchObject({ status: 'unavailable' });
    expect(findRegressions([await verdict(one)], [await verdict('')], [])).toMatchObject([
      { rule: 'check-could-not-run' },
    ]);
  });

  it.each([134, 137, 139, 143])(
    'has not passed when it is killed after a report, with exit code %i',
    async (code) => {
      expect(await verdict(one, code, { sarifLevel: 'error' })).toMatchObject({
        status: 'unavailable',
      });
      expect(
        findRegressions([await verdict(one, 1)], [await verdict(one, code)], []),
      ).toMatchObject([{ rule: 'check-could-not-run' }]);
    },
  );

  it('is blamed only for findings that are new', async () => {
    const lines = (...numbers: number[]) =>
      verdict(log({ results: numbers.map((line) => result(at({ uri: 'a.js' }, line))) }));
    expect(findRegressions([await lines(1)], [await lines(9)], [])).toEqual([]);
    expect(findRegressions([await lines(1)], [await lines(9, 12)], [])).toEqual([
      { rule: 'finding-added', detail: 'scan: a.js:12: warning r: m' },
    ]);
  });
});
