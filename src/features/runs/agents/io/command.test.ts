import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { work } from '../../contracts/index.ts';
import {
  expandCommand,
  failureText,
  fillPlaceholders,
  promptText,
  commandVariables,
  type CommandValues,
} from './command.ts';
import { placeholderInCode, placeholderNotes, shellLine } from './shell-line.ts';
import { tiered } from '../../../../../test/seeds.ts';

const values = (over: Partial<CommandValues>): CommandValues => ({
  task: '',
  files: '',
  failure: '',
  workspace: '/w',
  session: '',
  prompt: '',
  scratch: '/s',
  usd: '',
  ...over,
});
const task = {
  id: 'T1',
  title: 'fix',
  text: '',
  needs: [],
  claims: [],
  checks: [],
  agent: null,
  estimate: 0,
  given: true,
  ...work.WITHOUT_GOAL,
};

describe("quoting task text in an agent's shell command", () => {
  test('a placeholder is an expansion that is quoted in every quoting context', () => {
    expect(shellLine('./fix.sh {task}')).toBe('./fix.sh "${SKEIN_TASK}"');
    expect(shellLine(`./fix.sh '{task}'`)).toBe(`./fix.sh ''"\${SKEIN_TASK}"''`);
    expect(shellLine('./fix.sh "fix: {task}"')).toBe('./fix.sh "fix: ${SKEIN_TASK}"');
    expect(shellLine(`echo it\\'s {files} $HOME {other}`)).toBe(
      `echo it\\'s "\${SKEIN_FILES}" $HOME {other}`,
    );
  });

  test('whatever a task says arrives as one argument, byte for byte, and nothing of it runs', () => {
    const spice = fc.constantFrom(
      '$(touch /tmp/pwned)',
      '`id`',
      "'",
      '"',
      '\\',
      '; exit 7',
      '\n',
      '*',
      '{failure}',
      '$HOME',
      '\0',
      '-rf',
      '${SKEIN_TASK}',
      '😈',
    );
    const hostile = fc
      .array(fc.oneof(spice, fc.string({ maxLength: 12 })), { minLength: 1, maxLength: 6 })
      .map((parts) => parts.join(''));
    const lines = ['printf %s {task}', `printf %s '{task}'`, 'printf %s "{task}"'];
    // Many texts are tried in each shell process: starting one costs milliseconds.
    fc.assert(
      fc.property(fc.array(hostile, { minLength: 20, maxLength: 20 }), (texts) => {
        for (const line of lines) {
          const script = texts
            .map((_, i) => `SKEIN_TASK=$T${i}; ${shellLine(line)}; printf '\\036'`)
            .join('\n');
          const env = Object.fromEntries(
            texts.map((text, i) => [`T${i}`, commandVariables(values({ task: text })).SKEIN_TASK!]),
          );
          const seen = execFileSync('sh', ['-c', script], { env, encoding: 'utf8' });
          expect(seen).toBe(
            texts
              .map((text) => `${Buffer.from(text.replaceAll('\0', '')).toString('utf8')}\x1e`)
              .join(''),
          );
        }
      }),
      tiered({ numRuns: 4, seed: 1 }, { numRuns: 15 }),
    );
  });

  const HOSTILE = 'a  "b" \'c\' `echo ran` $(echo ran) $HOME \\ ; * \n end';
  const output = (line: string, text = HOSTILE): string => {
    const [program, ...args] = expandCommand(['sh', '-c', line], values({ task: text }));
    return execFileSync(program!, args, {
      env: { PATH: process.env.PATH, ...commandVariables(values({ task: text })) },
      encoding: 'utf8',
    });
  };

  test.each([
    `sh -c 'printf %s "{task}"'`,
    `sh -c 'printf %s {task}'`,
    `sh -c "printf %s '{task}'"`,
    `sh -c "printf %s \\"{task}\\""`,
    `sh -c printf\\ %s\\ {task}`,
    `true && env A=1 /bin/sh -eu -c "cd {workspace} 2>/dev/null || true; printf %s {task}"`,
    `sh -c "sh -c 'printf %s {task}'"`,
    `sh -c 'printf %s "$1"' sh {task}`,
    `eval printf %s {task}`,
    `eval "printf %s '{task}'"`,
    `printf %s "$(sh -c 'printf %s {task}')"`,
    `printf %s "$(printf %s {task})"`,
  ])('a task stays text in a nested shell: %s', (line) => {
    expect(placeholderInCode(line)).toBeNull();
    expect(output(line)).toBe(HOSTILE);
  });

  test('the task text is executed if the command makes it the whole script, as in sh -c {task}', () => {
    expect(output('sh -c {task}', 'echo a b')).toBe('a b\n');
    expect(output('eval "{task}"', 'echo a b')).toBe('a b\n');
  });

  test('an inner shell that lacks the variable fails instead of getting an empty task', () => {
    expect(() => output(`env -i /bin/sh -c 'echo {task}' 2>/dev/null`)).toThrow(/Command failed/);
  });

  test.each([
    [`python3 -c 'print("{task}")'`, 'python3'],
    [`node --no-warnings -e "fix('{prompt}')"`, 'node'],
    [`sh -c "perl -e 'print q({failure})'"`, 'perl'],
    ['timeout 60 ssh build ./fix.sh {task}', 'ssh'],
    [`echo 'fix {task}' | bash`, 'bash'],
    ['bash <<END\necho "do {task}"\nEND', 'bash'],
    [`python3 -c 'import sys; print(sys.argv[1])' {task}`, undefined],
    [`python3 -c 'open("{scratch}/x")'`, undefined],
    [`python3 fix.py -c "do {task}"`, undefined],
    ['printf %s {task} | ssh build ./fix.sh', undefined],
    [`echo "do {task}" | node fix.js`, undefined],
  ])(
    "detects whether a placeholder is inside an interpreter's code, where quoting cannot protect it: %s",
    (line, program) => {
      expect(placeholderInCode(line)?.program).toBe(program);
    },
  );

  test('a task that starts with a dash is not taken for an option', () => {
    const lines = [
      'printf "[%s]" {task}',
      'printf "[%s]" -- {task}',
      'printf "[%s]" --text={task}',
    ];
    expect(lines.map((line) => output(line, '--help me'))).toEqual([
      '[ --help me]',
      '[--][--help me]',
      '[--text=--help me]',
    ]);
  });

  test('a value that looks like a placeholder is not filled again', () => {
    expect(
      fillPlaceholders('--message={task}', values({ task: '{failure}', failure: 'secret' })),
    ).toBe('--message={failure}');
  });

  test('only the line after sh -c is shell text; its further arguments are values', () => {
    expect(
      expandCommand(['sh', '-c', 'run "$1"', 'sh', '{task}'], values({ task: 'a b' })),
    ).toEqual(['sh', '-c', 'run "$1"', 'sh', 'a b']);
  });
});

describe('the prompt for an agent', () => {
  test('contains the task, its claims, its earlier failures and the rules, and starts with a word', () => {
    const prompt = promptText(
      { ...task, title: '--help me', claims: ['src/**'] },
      failureText(['test parse: expected 1']),
    );
    expect(prompt).toMatch(/^Work in .*\n\nTask T1: --help me/);
    expect(prompt).toContain('Change only files that match one of these:\nsrc/**');
    expect(prompt).toContain('An earlier attempt:\ntest parse: expected 1');
    expect(prompt).toContain('Do not commit');
  });

  test('says when the files hold the edits of an interrupted attempt', () => {
    expect(promptText(task, '', { continues: true })).toContain('was interrupted');
    expect(promptText(task, '')).not.toContain('was interrupted');
  });

  test('holds the whole task, however long it is', () => {
    const wide = {
      ...task,
      text: '漢'.repeat(32_768),
      claims: Array(256).fill('x'.repeat(1024)),
      checks: Array(32).fill('y'.repeat(4096)),
    };
    const prompt = promptText(wide, failureText(['f'.repeat(100_000)]));
    expect(
      [wide.text, wide.claims.join('\n'), wide.checks.join('\n')].map((part) =>
        prompt.includes(part),
      ),
    ).toEqual([true, true, true]);
  });

  test("keeps the newest attempt's failure text when all failures together do not fit into one argument", () => {
    const text = failureText(['old'.repeat(20_000), 'new'.repeat(12_000)]);
    expect(Buffer.byteLength(text)).toBeLessThan(64 * 1024);
    expect(text).toContain(`An earlier attempt:\n${'new'.repeat(12_000)}`);
  });
});

test.each([
  ['./fix.sh {id}', /\{id\} is not a placeholder.*\{task\}, \{files\}/],
  ["./fix.sh '{id}'", /\{id\} is not/],
  ['./fix.sh --out="log-{id}.txt" {id}', /^[^\n]*\{id\} is not[^\n]*$/],
  ["bash -c './fix.sh {promt}'", /did you mean \{prompt\}/],
  ['./fix.sh {TASK}', /did you mean \{task\}/],
  ["./fix.sh {task} ${HOME} {a,b} @{u} {} | awk '/x/ {print}'", /^$/],
])(
  "a word in braces in an agent's command causes a warning if it is not a known placeholder: %s",
  (line, expected) => {
    expect(
      placeholderNotes({ name: 'a', kind: 'shell', argv: ['sh', '-c', line] }).join('\n'),
    ).toMatch(expected);
  },
);

test('the prompt explains how to ask the user a question only if the agent may ask, and contains no question itself', () => {
  const prompt = promptText(task, 'it failed', { mayAsk: true, continues: true });
  expect(prompt.includes('question mark')).toBe(true);
  expect(prompt.includes('?')).toBe(false);
  expect(promptText(task, '')).not.toContain('question');
});
