/**
 * Every constraint that the command table declares, against the parser and the exit code of
 * `skein`.
 */
import { describe, expect, test } from 'vitest';
import { CONSENSUS_MS_MAX } from '../../../src/features/memory/index.ts';
import { SIMULATION } from '../../../src/features/simulate/index.ts';
import { COMMANDS } from '../../../src/surfaces/cli/commands.ts';
import { NO_SUBCOMMAND, parseFlags } from '../../../src/surfaces/shared/flags.ts';
import { skein } from './fake.ts';

const parse = ([command, ...args]) =>
  parseFlags(command, args, COMMANDS[command].flags, COMMANDS[command].argumentsMax);

/** The message of a command line that must end with a usage error before the command starts. */
async function refusal(args) {
  expect(parse(args).ok, args.join(' ')).toBe(false);
  const { code, out } = await skein(args, { tty: 'none' }).done;
  const problem = JSON.parse(out);
  expect(code).toBe(2);
  expect(problem).toMatchObject({
    schema: 'skein.problem.v1',
    kind: 'usage',
    exit: 2,
    details: [],
  });
  return problem.what;
}

/** A flag with a valid value, and the flags that it needs. */
function valid(command, name) {
  const { type = 'boolean', accepts } = COMMANDS[command].flags[name] ?? {};
  return [
    type === 'boolean' ? `--${name}` : `--${name}=${accepts?.example ?? 'x'}`,
    ...needed(command, name),
  ];
}

const needed = (command, name) =>
  (COMMANDS[command].flags[name]?.needs ?? []).flatMap((other) => valid(command, other));

const FLAGS = Object.entries(COMMANDS).flatMap(([command, { flags }]) =>
  Object.entries(flags).map(([name, flag]) => ({ command, name, flag })),
);

const TYPED = FLAGS.flatMap(({ command, name, flag: { accepts, acceptsIn = {} } }) => {
  const forms = Object.entries(acceptsIn).map(([word, type]) => [
    word === NO_SUBCOMMAND ? [] : [word],
    type,
  ]);
  return [[NO_SUBCOMMAND in acceptsIn ? ['other'] : [], accepts], ...forms]
    .filter(([, type]) => type)
    .map(([words, type]) => ({
      title: [command, ...words, `--${name}`].join(' '),
      command,
      words,
      name,
      type,
    }));
});

test("the CLI's flag definitions include value types and required, dependent and mutually exclusive flags", () => {
  expect(TYPED.length).toBeGreaterThan(70);
  for (const key of ['required', 'needs', 'excludes']) {
    expect(FLAGS.some(({ flag }) => key in flag)).toBe(true);
  }
});

describe.each(TYPED)('skein $title', ({ command, words, name, type }) => {
  const line = (text) => [command, ...words, `--${name}=${text}`, ...needed(command, name)];
  const bounds = (type.range ?? []).filter(Number.isFinite);

  test("accepts the flag's example value, each of its choices, and its minimum and maximum", () => {
    for (const text of [type.example, ...(type.choices ?? [])]) {
      expect(parse(line(text)).problem).toBeUndefined();
    }
    for (const bound of bounds) expect(parse(line(bound)).value?.number(name)).toBe(bound);
  });

  test('refuses an invalid value, and names the flag, that value and a valid one', async () => {
    const step = type.expected.startsWith('a number from') ? 0.0001 : 1;
    const outside = bounds.map((bound, index) => (index === 0 ? bound - step : bound + step));
    const messages = await Promise.all(
      ['?,', ...outside].map(async (text) => [text, await refusal(line(text))]),
    );
    for (const [text, message] of messages) {
      expect(message).toContain(`invalid --${name} "${text}": expected ${type.expected}`);
      expect(message).toContain(type.example);
    }
  });
});

test.each(TYPED.filter(({ type }) => type.uniqueKey))(
  'skein $title refuses two name=value pairs with the same name',
  async ({ command, name }) => {
    expect(parse([command, `--${name}=a=1`, `--${name}=b=1`]).ok).toBe(true);
    expect(await refusal([command, `--${name}=a=1`, `--${name}=a=2`])).toBe(
      `--${name} a is given twice`,
    );
  },
);

test.each(FLAGS.filter(({ flag }) => flag.required))(
  'skein $command requires $name',
  async ({ command, name, flag }) => {
    expect(await refusal([command])).toContain(`requires --${name}`);
    expect(parse(flag.required.example.split(' ').slice(1)).ok).toBe(true);
    expect(parse([command, '--help']).ok).toBe(true);
  },
);

const pairs = (others) =>
  FLAGS.flatMap((entry) => (others(entry.flag) ?? []).map((other) => ({ ...entry, other })));

test.each(pairs(({ needs }) => needs))(
  'skein $command: $name needs $other',
  async ({ command, name, other }) => {
    const args = valid(command, name);
    expect(parse([command, ...args]).ok).toBe(true);
    const without = args.filter((argument) => argument.split('=')[0] !== `--${other}`);
    expect(await refusal([command, ...without])).toMatch(
      new RegExp(`--${name} needs .*--${other}`),
    );
  },
);

test.each(pairs(({ excludes }) => excludes?.flags))(
  'skein $command: $name excludes $other',
  async ({ command, name, other }) => {
    const [one, two] = [valid(command, name), valid(command, other)];
    expect(parse([command, ...one]).ok).toBe(true);
    expect(parse([command, ...two]).ok).toBe(true);
    expect(await refusal([command, ...one, ...two])).toContain(
      `--${name} cannot be combined with --${other}`,
    );
  },
);

const REFUSED = Symbol('refused');

// These notations are written out here, and not derived from the table.
test.each([
  ['ask --sample', { '1e3': 1000, '0x40': REFUSED, '60.5': REFUSED }],
  ['mesh act --quorum', { '7%': 0.07, '.5': 0.5, '1.0': 1, 3: REFUSED }],
  [
    'mesh gather --quorum',
    {
      1: { count: 1 },
      '100%': 1,
      0: REFUSED,
      '0%': REFUSED,
      '101%': REFUSED,
      1.5: REFUSED,
      '1e2': REFUSED,
    },
  ],
  ['mesh act --timeout', { '0.1ms': 1, '2m': 120_000, 30: REFUSED, '0s': REFUSED, '1h': REFUSED }],
  ['mesh act --window', { 20: 20, '1s': 1000, 0: REFUSED }],
  ['ask --minutes', { '.5': 0.5, Infinity: REFUSED, 0: REFUSED }],
  ['mesh act --outcomes', { exceptions: 'exceptions', some: REFUSED }],
  ['delegate --stages', { 'a, b': ['a', 'b'], 'a,,b': REFUSED }],
  ['send --delay', { '0s': 0, '1.5h': 5_400_000, '7d': 604_800_000, '1w': REFUSED }],
  [
    'send --at',
    { '1970-01-01T01:00+01:00': 0, '2099-02-30T09:00Z': REFUSED, '2099-01-31T09:00': REFUSED },
  ],
  ['send --priority', { '-5': -5, '0x10': REFUSED }],
  ['send --attribute', { 'a=': ['a', ''], 'a=b=c': ['a', 'b=c'] }],
  ['flow replay --from', { '1970-01-02T00:00Z': 86_400_000, '1970-01-02': REFUSED }],
  ['flags set --percent', { '10%': 10, '1e1': 10, '.5': 0.5, '0x10': REFUSED }],
  ['soak --minutes', { '.5': 0.5, '1e1': 10 }],
  ['soak --kills', { '007': 7, 1.5: REFUSED }],
  ['up --partitions', { '012': 12 }],
  ['up --label', { 'a=': REFUSED }],
  [
    'up --listen',
    {
      '[::1]:80': { host: '::1', port: 80 },
      0: { host: '127.0.0.1', port: 0 },
      '::1:80': REFUSED,
      65536: REFUSED,
    },
  ],
  ['console --listen', { '[::1]:80': { host: '::1', port: 80 }, '::1:80': REFUSED }],
  ['simulate --only', { none: [], '0,3': [0, 3] }],
  ['simulate --without', { 'disk,': ['disk'], constructor: REFUSED }],
  ['memory export --format', { markdown: 'markdown', md: REFUSED }],
  [
    'memory agreement --timeout',
    { [`${CONSENSUS_MS_MAX}ms`]: CONSENSUS_MS_MAX, [`${CONSENSUS_MS_MAX + 1}ms`]: REFUSED },
  ],
  [
    'simulate --hosts',
    { [SIMULATION.hostsMax]: SIMULATION.hostsMax, [SIMULATION.hostsMax + 1]: REFUSED },
  ],
  [
    'simulate --agents',
    { [SIMULATION.agentsMax]: SIMULATION.agentsMax, [SIMULATION.agentsMax + 1]: REFUSED },
  ],
])('skein %s accepts its value formats', (line, cases) => {
  const read = (text) => {
    const parsed = parse([...line.split(' '), text]);
    return [text, parsed.ok ? parsed.value.value(line.split('--')[1]) : REFUSED];
  };
  expect(Object.fromEntries(Object.keys(cases).map(read))).toEqual(cases);
});

test('a target time is an offset from now or a time of today, which may be in the past', () => {
  const noon = new Date(2026, 11, 22, 12).getTime();
  const offset = (text) => parse(['broadcast', '--at', text]).value.value('at')(noon) - noon;
  const texts = ['+30s', '+30', '+2m', '+250ms', '+1.5s', '12:01:30', '9:00'];
  expect(texts.map(offset)).toEqual([30_000, 30_000, 120_000, 250, 1500, 90_000, -3 * 3_600_000]);
  for (const text of ['30s', '25:00', '12:60', '+1h', 'tomorrow']) {
    expect(parse(['broadcast', '--at', text]).ok).toBe(false);
  }
});

test.each([
  'simulate --seed word',
  'run --agent ./mine.sh --goal ./goal.ts',
  'memory recall --scope collective/7',
  'soak --kills x --help',
])('the parser leaves free-form values alone: skein %s', (line) => {
  expect(parse(line.split(' ')).problem).toBeUndefined();
});

test.each([
  ['mesh status --key k', 'skein mesh status has no flag --key; it is for act'],
  ['mesh --key k', 'skein mesh status has no flag --key; it is for act'],
  ['mesh heal sector 7 --dry-run', 'skein mesh sentence has no flag --dry-run'],
  ['runs drop 1 --dry-run', 'skein runs drop has no flag --dry-run; it is for prune'],
  ['policy check --last 5', 'it is for shadow'],
  ['flow list --messages 5', 'it is for fuzz'],
  ['flow rollback shop count --yes', 'skein flow rollback has no flag --yes; it is for promote'],
  [
    'operators key new.key --key old.key',
    'skein operators key has no flag --key; it is for list, set',
  ],
  ['lease serve --key my.key', 'skein lease serve has no flag --key; it is for end'],
  ['lease follow ../other --yes', 'skein lease follow has no flag --yes; it is for end'],
  ['dlq list --yes', '--yes needs --all'],
  ['dlq drop 3f9a --yes', '--yes needs --all'],
  ['cancel parser --yes', '--yes needs --all'],
  ['resume halt/3 --max-cost 5', '--max-cost applies to resuming a run'],
  ['verify --local --store postgres://127.0.0.1/none', '--local excludes --store'],
])('skein %s refuses the flag that it would ignore', async (line, what) => {
  const { code, out } = await skein(line.split(' '), { tty: 'none' }).done;
  expect(code).toBe(2);
  expect(JSON.parse(out).what).toContain(what);
});

test.each(FLAGS.filter(({ flag }) => flag.subcommands))(
  'skein $command $name names existing subcommands',
  ({ command, flag }) => {
    const known = COMMANDS[command].subcommands.map(([form]) => form.split(' ')[0]);
    expect([...known, 'sentence']).toEqual(expect.arrayContaining(flag.subcommands));
  },
);

test("help shows a flag's numeric range only if the flag is declared to show it", async () => {
  const help = async (command) =>
    (await skein(['help', command], { env: { NO_COLOR: '1' } }).done).out.replaceAll(/\s+/g, ' ');
  expect(await help('simulate')).toContain('(1 to 100000; default:');
  expect(await help('messages')).not.toContain('999999');
});
