/** The command table against the flag parser, the implementations and the manual. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { COMMANDS, GROUPS, REMOVED, SUGGESTIONS } from '../../../src/surfaces/cli/commands.ts';
import { resolveSettings } from '../../../src/surfaces/cli/config/config.ts';
import { parseFlags, SCHEMAS } from '../../../src/surfaces/shared/index.ts';
import { anchorOf } from '../../../tools/docs/check.ts';
import { skein } from './fake.ts';

const help = async (...args) =>
  (await skein(['help', ...args], { env: { NO_COLOR: '1' } }).done).out;
const flagsIn = (text) =>
  [...text.matchAll(/^ {2}(?:-\w, | {4})--([\w-]+)/gm)].map(([, flag]) => flag);
const subcommandsOf = (name) =>
  (COMMANDS[name].subcommands ?? []).map(([usage]) => usage.split(' ')[0]);

/** The arguments that a shell would pass. Examples use only single quotes and `>`. */
function argumentsOf(line) {
  const words = line.match(/'[^']*'|\S+/g);
  return words
    .slice(0, words.includes('>') ? words.indexOf('>') : undefined)
    .map((word) => word.replace(/^'(.*)'$/, '$1'));
}

test('the overview fits on one screen, with commands for runs and for fleets', async () => {
  const lines = (await help()).split('\n');
  expect(lines.length <= 24).toBe(true);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  for (const name of [
    'run',
    'check',
    'watch',
    'approve',
    'pr',
    'land',
    'up',
    'send',
    'console',
    'halt',
    'cancel',
  ]) {
    expect(lines).toContainEqual(expect.stringMatching(`^  ${name} `));
  }
  expect(lines.at(-2)).toContain('skein help --all');
});

test('the help overview lists reduce, freeze, thaw and similar commands only in its "Further controls" section', async () => {
  const others = /--kill|reduce|freeze|thaw|task cancel/;
  const [before, further, after] = (await help('--all')).split(/Further controls:\n(.*?)\n\n/s);
  const labels = further.split('\n').map((line) => line.trim().split('  ')[0]);
  expect(labels).toEqual(['reduce', 'freeze', 'thaw', 'halt --kill', 'mesh freeze', 'task cancel']);
  for (const text of [before, after, await help(), ...SUGGESTIONS.values()]) {
    expect(text).not.toMatch(others);
  }
  expect(COMMANDS.halt.commonFlags).not.toContain('kill');
});

test('flags, summaries and settings use the word "land" only for skein land', () => {
  const { land: _, ...others } = COMMANDS;
  const texts = [others, SCHEMAS['skein-yaml.v1.json']]
    .map((table) => JSON.stringify(table))
    .join('');
  expect(texts.match(/.{20}(?<!skein )\bland(s|ed|ing)?\b/gi)).toBeNull();
});

test.each([...REMOVED, ['help fleet', 'use skein shards']])(
  'skein %s is a usage error that says: %s',
  async (line, next) => {
    const { code, out } = await skein(line.split(' '), { tty: 'none' }).done;
    expect(code).toBe(2);
    expect(JSON.parse(out)).toMatchObject({ what: expect.stringContaining('was removed'), next });
  },
);

test.each([...SUGGESTIONS])('skein %s suggests %s, which exists', async (word, meant) => {
  expect((await skein([word]).done).err).toContain(`did you mean ${meant}?`);
  expect(COMMANDS).toHaveProperty(meant.split(' ')[0]);
});

test('the full overview lists each command once, on one line of 80 columns, with run first', async () => {
  const listed = [
    ...(await help('--all')).matchAll(/^ {2}(?!skein )([a-z][\w-]*) {2,}(.*)$/gm),
  ].map(([, name, summary]) => [name, summary]);
  expect(listed).toEqual(
    GROUPS.flatMap(({ commands }) =>
      Object.entries(commands).map(([name, { summary }]) => [name, summary]),
    ),
  );
  expect(new Set(listed.map(([name]) => name)).size).toBe(listed.length);
  expect(listed[0][0]).toBe('run');
});

describe.each(Object.entries(COMMANDS))('skein help %s', (name, command) => {
  test('lists every flag and subcommand, and a guide that exists', async () => {
    const text = await help(name);
    expect(flagsIn(text).map(String).toSorted()).toEqual(
      [...Object.keys(command.flags), 'json', 'help'].toSorted(),
    );
    for (const subcommand of subcommandsOf(name)) {
      expect(text).toMatch(new RegExp(`^  ${subcommand}\\b`, 'm'));
      expect(command.usage).toContain(subcommand);
    }
    const [path, anchor] = /^Guide: (.*)$/m.exec(text)[1].split('#');
    const anchors = [...readFileSync(path, 'utf8').matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
      anchorOf(heading),
    );
    expect([undefined, ...anchors], command.guide).toContain(anchor);
  });

  test('begins with at most ten common flags, on a screen of 24 lines', async () => {
    const { flags, commonFlags = Object.keys(flags) } = command;
    expect(commonFlags.filter((flag) => !Object.hasOwn(flags, flag))).toEqual([]);
    expect(commonFlags.length).toBeLessThanOrEqual(10);
    const [start] = (await help(name)).split('\n\nDescription:');
    expect(flagsIn(start)).toEqual(commonFlags);
    expect(start.split('\n').flatMap((line) => line.match(/.{1,80}/g) ?? '').length).toBeLessThan(
      24,
    );
  });

  test('has examples that the parser accepts', () => {
    expect(command.examples.length).toBeGreaterThan(0);
    for (const [line] of command.examples) {
      const [program, used, ...args] = argumentsOf(line);
      expect(program).toBe('skein');
      const parsed = parseFlags(used, args, COMMANDS[used].flags, COMMANDS[used].argumentsMax);
      expect(parsed.problem, line).toBeUndefined();
      const [word = ''] = parsed.value.words;
      // Not a sentence or a file.
      if (subcommandsOf(used).length > 0 && /^[a-z-]+$/.test(word)) {
        expect(subcommandsOf(used), line).toContain(word);
      }
      if ('max-minutes' in COMMANDS[used].flags) {
        expect(resolveSettings(parsed.value, {}, {}).problem, line).toBeUndefined();
      }
    }
  });
});

test.each(['runs', 'dlq', 'flow', 'memory', 'mesh', 'contracts', 'policy'])(
  'skein %s recognizes each documented subcommand',
  async (name) => {
    // A misspelling is corrected from the implementation's own list, and nothing runs.
    for (const subcommand of subcommandsOf(name)) {
      expect((await skein([name, `${subcommand}x`]).done).err).toContain(
        `did you mean ${subcommand}?`,
      );
    }
  },
);

test('help for an unknown command suggests the nearest one', async () => {
  expect(await skein(['help', 'aprove']).done).toMatchObject({
    code: 2,
    err: expect.stringContaining('did you mean approve?'),
  });
});
