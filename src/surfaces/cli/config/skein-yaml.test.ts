import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import type { TSchema } from 'typebox';
import { Check } from 'typebox/value';
import { describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import type { Prepared } from '../../../features/runs/index.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import { buildRunRequest, resolveSettings } from './config.ts';
import { parseFlags, RUN } from '../../shared/flags.ts';
import { parseSkeinFile } from '../../../features/runs/config/skein-file.ts';
import { changedLines, SCHEMA_PATH, skeinYaml } from './skein-yaml.ts';
import { tiered } from '../../../../test/seeds.ts';

const published = JSON.parse(
  readFileSync(new URL('../../../../schema/skein-yaml.v1.json', import.meta.url), 'utf8'),
) as TSchema;

describe('the published schema and the parser', () => {
  // Near the real thing: right keys with right and wrong values, now and then a key that nobody
  // knows.
  const number = fc.constantFrom<unknown>(0, 1, 2.5, -1, 1000, 1e9, '3', null);
  const text = fc.constantFrom<unknown>(
    '',
    'npm test',
    'a b',
    'openai-compatible/qwen3',
    'https://host/v1',
    'host/v1',
    'KEY',
    '1KEY',
    'open',
    'full',
    'tests',
    7,
    null,
    true,
  );
  const some = (keys: Record<string, fc.Arbitrary<unknown>>): fc.Arbitrary<unknown> =>
    fc.oneof(
      {
        arbitrary: fc.record(keys, { requiredKeys: [] }),
        weight: 9,
      },
      { arbitrary: fc.constantFrom({ nobody: 1 }, [], 'x', null), weight: 1 },
    );
  const price = fc.oneof(number, some({ input: number, output: number }));
  const args = fc.oneof(fc.array(text, { maxLength: 2 }), text);
  const check = fc.oneof(
    text,
    some({ name: text, command: text, directory: text, kind: text, minutes: number }),
  );
  const amounts = some({
    agents: number,
    cost: number,
    tokens: fc.oneof(number, fc.constantFrom('5M', '1.5k', '5 M')),
    memory: text,
  });
  const agent = some({
    limits: amounts,
    preset: text,
    command: text,
    model: text,
    baseUrl: text,
    apiKeyEnv: text,
    args,
    'pass-env': args,
    minutes: number,
    price,
    steps: number,
    tokens: number,
  });
  const file = some({
    checks: fc.oneof(fc.array(check, { maxLength: 2 }), text),
    setup: text,
    allow: fc.oneof(
      fc.array(fc.constantFrom('ci', 'dependency', 'all', 1), { maxLength: 2 }),
      text,
    ),
    sandbox: some({
      read: args,
      files: args,
      services: fc.array(fc.oneof(text, number), { maxLength: 2 }),
    }),
    'commit-message': text,
    agents: fc.oneof(
      fc.dictionary(fc.constantFrom('fast', 'a-b', '1st', 'x y'), agent, { maxKeys: 2 }),
      text,
    ),
    limits: some({
      minutes: number,
      agents: number,
      checks: number,
      attempts: number,
      cost: number,
      run: amounts,
      each: amounts,
    }),
    policies: some({ 'fail-on': text }),
  });

  test('accept and refuse the same files', () => {
    let accepted = 0;
    const agree = (value: unknown): void => {
      const { ok } = parseSkeinFile(stringify(value));
      accepted += ok ? 1 : 0;
      // An empty file is an empty map to the parser.
      expect(ok).toBe(value === null || Check(published, value));
    };
    fc.assert(fc.property(file, agree), tiered({ numRuns: 250, seed: 1 }, { numRuns: 1000 }));
    // About one in thirty is accepted by both; so few as this means that the generator no longer
    // makes valid files.
    expect(accepted).toBeGreaterThan(5);
  });

  test('agree about each kind of agent', () => {
    const agents = {
      p: { preset: 'claude', price: 1 },
      t: { preset: 'codex', price: { input: 1, output: 1 } },
      c: { command: './x {task}' },
      m: { model: 'mistral/small', price: { input: 0.1, output: 0.3 } },
    };
    expect(parseSkeinFile(stringify({ agents })).ok && Check(published, { agents })).toBe(true);
    for (const wrong of [
      { preset: 'claude', command: 'x' },
      { command: 'x', baseUrl: 'https://h' },
      { command: 'x', price: { input: 1, output: 1 } },
    ]) {
      expect(
        parseSkeinFile(stringify({ agents: { wrong } })).ok ||
          Check(published, { agents: { wrong } }),
      ).toBe(false);
    }
  });
});

describe('the file that skein init writes', () => {
  const prepared = (
    checks: work.CheckSpec[],
    setup: string | null,
    minutes: number,
    attemptsMax: number,
  ): Prepared => {
    const limits = {
      agentsMax: 2,
      checksMax: 1,
      attemptsMax,
      wallTime: minutes * 60_000,
      costMax: null,
    };
    return { spec: { checks, setup, limits }, agentsFound: [] } as unknown as Prepared;
  };
  const words = fc.string({ minLength: 1, maxLength: 40, unit: 'grapheme' });
  const shell = fc.oneof(
    words,
    fc.constantFrom(
      'yes',
      'null',
      '12',
      '- x',
      '# x',
      'a: b',
      "echo 'it''s' # x",
      '{a}',
      'a\nb',
      'a\u2028b',
      ' x ',
      '"',
      '&a',
      '*a',
      '!x',
      '%x',
      '@x',
      '`x`',
    ),
  );
  const check = fc.record({
    name: shell,
    command: shell,
    directory: fc.constantFrom('', 'packages/a b', 'x: y'),
    kind: fc.constantFrom('tests' as const, 'findings' as const, 'build' as const),
    timeout: fc.integer({ min: 1000, max: 7 * 86_400_000 }),
    source: fc.oneof(words, fc.constant('a\nchecks: [boo]')),
  });

  test('parses back to the detected checks once they are uncommented, and matches the JSON Schema that it links to', () => {
    const setup = fc.option(shell, { nil: null });
    fc.assert(
      fc.property(
        fc.array(check, { maxLength: 3 }),
        setup,
        fc.integer({ min: 1, max: 600 }),
        fc.integer({ min: 1, max: 100 }),
        (checks, line, minutes, attempts) => {
          const written = skeinYaml(prepared(checks, line, minutes, attempts));
          const uncommented = (block: string): string => block.replaceAll(/^# /gm, '');
          const text =
            checks.length === 0
              ? written
              : written.replace(/^# checks:\n(?:# .*\n)+/m, uncommented);
          const file = parseSkeinFile(text);
          if (!file.ok) throw new Error(`${file.problem.details.join('; ')}\n${text}`);
          expect(Check(published, file.value)).toBe(true);
          const flags = parseFlags('run', [], RUN, 1);
          if (!flags.ok) throw new Error(flags.problem.what);
          const settings = resolveSettings(flags.value, {}, file.value);
          if (!settings.ok) throw new Error(settings.problem.what);
          const request = buildRunRequest('/r', flags.value, {}, file.value, settings.value);
          const wanted = checks.map(({ name, command, directory, kind, timeout }) => ({
            name,
            command,
            directory,
            kind,
            timeoutMs: timeout === 600_000 ? null : timeout,
            source: 'skein.yaml checks',
          }));
          expect(request).toMatchObject({
            ok: true,
            value: {
              checks: checks.length === 0 ? null : wanted,
              setup: line,
              wallTimeMs: null,
              attemptsMax: attempts,
              agents: [],
              agentsDefined: [],
              agentsMax: null,
              checksMax: null,
              costMax: null,
              sandbox: true,
              hasFileSettings: true,
            },
          });
          expect(settings.value.failOnOpen).toBe(false);
        },
      ),
    );
    expect(skeinYaml(prepared([], null, 10, 3)).split('\n')[0]).toBe(
      `# yaml-language-server: $schema=${SCHEMA_PATH}`,
    );
    expect(SCHEMA_PATH).toMatch(/^\.\/node_modules\/skein\/schema\/skein-yaml\.v1\.json$/);
  });

  test('has examples that are valid when uncommented', () => {
    const text = skeinYaml(prepared([], null, 10, 3)).replaceAll(
      /^(\s*)# (?=agents:|policies:|setup:|checks:| )/gm,
      '$1',
    );
    const file = parseSkeinFile(text);
    if (!file.ok) throw new Error(`${file.problem.details.join('; ')}\n${text}`);
    expect(Object.keys(file.value)).toEqual([
      'reproduce',
      'reviewer',
      'checks',
      'setup',
      'agents',
      'limits',
      'policies',
    ]);
    expect(file.value).toMatchObject({
      policies: { 'fail-on': 'open' },
      agents: { careful: { preset: 'claude' } },
    });
  });

  test('is compared with the existing file line by line, ignoring comments', () => {
    expect(
      changedLines('# mine\nlimits:\n  minutes: 5\n', '# ours\nlimits:\n  minutes: 10\n'),
    ).toEqual(['+   minutes: 10', '-   minutes: 5']);
  });
});

test.for([
  [
    'checks:\n  - command: npm test\n    minutes: "2.5"\n',
    'skein.yaml:3: checks.0.minutes must be number',
  ],
  [
    'services:\n  - name: mail\n',
    'skein.yaml:2: a service needs a command, unless its name is one of postgres,',
  ],
  [
    'allow: [dependancy]\n',
    'skein.yaml:1: "dependancy" is not a kind of change; did you mean dependency?',
  ],
  ['sandbox:\n  service: [5432]\n', 'skein.yaml:2: unknown key "service"; did you mean services?'],
])('the one mistake in %j is named with its line', ([text, message]) => {
  expect(parseSkeinFile(text!)).toMatchObject({
    problem: { details: [expect.stringContaining(message!)] },
  });
});

test.each([
  ['forge: GitHub', /^skein.yaml:1: forge must be one of github, gitlab, gitea/],
  ['routing: fastest', /routing must be one of adaptive, /],
  [
    'checks: [{ command: make, sarif-level: all }]',
    /sarif-level must be one of note, warning, error/,
  ],
  [
    'watch:\n  people: [a, @octocat]',
    /^skein.yaml:2: a value that starts with @ must be in quotes: write "@octocat"/,
  ],
  ['watch:\n  people:\n    - @octocat # the owner', /write "@octocat"$/],
])('the error for %j says what to write', (text, expected) => {
  expect(parseSkeinFile(text)).toMatchObject({
    problem: { details: [expect.stringMatching(expected)] },
  });
});
