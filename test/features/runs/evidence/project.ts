/**
 * A small project with a fault that has a sibling case, and the pieces that scripted agents write
 * into it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { skeinInProcess } from '../process.ts';
import { repository } from '../repositories.ts';

export const TASK = 'parse("") returns NaN. A blank field must be 0';

const testFile = (...cases: [name: string, input: string, expected: number][]) =>
  [
    "import assert from 'node:assert';",
    "import test from 'node:test';",
    "import { parse } from './parse.js';",
    ...cases.map(
      ([name, input, expected]) =>
        `test('${name}', () => {\n  assert.equal(parse('${input}'), ${expected});\n});`,
    ),
    '',
  ].join('\n');
const parser = (guard: string) =>
  `export function parse(text) {\n${guard}  return Number.parseInt(text, 10);\n}\n`;
export const write = (path: string, text: string) => `cat > ${path} <<'END'\n${text}END\n`;

export const INCOMPLETE_FIX = write('parse.js', parser("  if (text === '') return 0;\n"));
export const FIX = write('parse.js', parser("  if (text.trim() === '') return 0;\n"));
export const BREAKING_FIX = write('parse.js', parser('  return 0;\n'));
export const OWN_TEST = write('empty.test.js', testFile(['empty text', '', 0]));
export const testOf = (path: string, ...cases: Parameters<typeof testFile>) =>
  write(path, testFile(...cases));
/** `// hidden-marker` stands for the content that the fixing agent must not find. */
export const REPRODUCTION = write(
  'blank.test.js',
  `${testFile(['empty', '', 0], ['spaces', '  ', 0], ['digits', '7', 7])}// hidden-marker\n`,
);

export function project(files: Record<string, string> = {}): string {
  return repository('evidence', {
    'package.json': JSON.stringify({ type: 'module', scripts: { test: 'node --test' } }),
    'parse.js': parser(''),
    'parse.test.js': testFile(['a number', '12', 12]),
    ...files,
  });
}

/**
 * Writes an agent that runs the next script each time that it starts, and logs its prompts. It
 * needs `--no-sandbox`.
 */
export function scripted(top: string, name: string, ...scripts: string[]) {
  const path = join(dirname(top), name);
  writeFileSync(`${path}.log`, '');
  const cases = scripts.map((script, at) => `${at + 1})\n${script}\n;;`).join('\n');
  writeFileSync(
    path,
    `#!/bin/sh\nprintf '%s\\0' "$SKEIN_PROMPT" >> ${path}.log\ncase $(tr -cd '\\0' < ${path}.log | wc -c | tr -d ' ') in\n${cases}\nesac\n`,
    { mode: 0o755 },
  );
  return {
    command: path,
    prompts: () => readFileSync(`${path}.log`, 'utf8').split('\0').slice(0, -1),
  };
}

export const manifest = (fields: object) =>
  write('skein-reproduction.json', `${JSON.stringify(fields)}\n`);

/**
 * Attempts take turns unless `args` has `--max-agents`, because a scripted agent counts its starts.
 */
export async function run(top: string, ...args: string[]) {
  const inTurn = args.includes('--max-agents') ? [] : ['--max-agents=1'];
  const { code, document, err } = await skeinInProcess(top, [
    'run',
    '-m',
    TASK,
    '--no-sandbox',
    ...inTurn,
    ...args,
  ]);
  if (document.tasks === undefined) throw new Error(err + JSON.stringify(document));
  const task = document.tasks[0]!;
  const outcomes = task.attempts
    .toSorted((a, b) => a.fence - b.fence)
    .map(({ outcome }) => outcome);
  return { code, task, outcomes };
}
