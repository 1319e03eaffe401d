/** Projects that must work without configuration, through the CLI. */
import { describe, expect, it } from 'vitest';
import { type Project, scratchProject } from '../../../manual/examples.ts';

async function skein(at: Project, args: string) {
  const { stdout, stderr } = await at.run(`skein ${args}`);
  expect(stdout, stderr).toMatch(/^\{/);
  return JSON.parse(stdout);
}

const project = (files: Record<string, string>) => scratchProject({ git: true, files });

describe('file names that are invalid only on Windows', { timeout: 120_000 }, () => {
  const NAMES = [
    '09:30.sql',
    ':a',
    ':(top)b',
    ':!c',
    '*',
    'a?',
    'a\\b',
    'd\\/"e"',
    'aux.js',
    'dot./end.',
    'space ',
    '<|>',
  ];
  const files = (text: string) =>
    Object.fromEntries(NAMES.map((name) => [name, `${text} ${name}\n`]));
  const CHECK = `for (const name of ${JSON.stringify(NAMES)}) if (!require('fs').existsSync(name)) process.exitCode = 1;`;
  // `ab` is what the names would match as patterns.
  const base = { ab: 'kept\n', 'skein.yaml': 'checks: ["test -f ab"]\n', 'names.cjs': CHECK };

  it('pass a check, and reach its checkout', async () => {
    const at = project(base);
    at.write(files('new'));
    const document = await skein(at, 'check --evidence off');
    expect(document).toMatchObject({ exit: 0, verdict: 'passed' });
    expect(document.files.map(({ path }) => path).toSorted()).toEqual(NAMES.toSorted());
  });

  it.each([
    ['directly', {}],
    ['through the index', { '.gitattributes': '* text\n' }],
  ])('are added by a run and land %s', async (_, attributes) => {
    const agent = `const fs = require('fs');
      for (const [name, text] of Object.entries(${JSON.stringify(files('new'))})) {
        fs.mkdirSync(require('path').dirname(name), { recursive: true });
        fs.writeFileSync(name, text);
      }`;
    const at = project({
      ...base,
      ...attributes,
      'agent.cjs': agent,
      'tasks.md': '- [ ] Add the files (checks: node names.cjs)\n',
    });
    expect(await skein(at, "run tasks.md --agent 'node agent.cjs' --evidence off")).toMatchObject({
      exit: { code: 0 },
    });
    // The branch moves on, and has an uncommitted edit that must not be taken for a conflict.
    await at.run('echo later >later && git add later && git commit -qm later && echo edited >ab');
    const landed = await at.run('skein land 1');
    expect(landed.code, landed.stdout + landed.stderr).toBe(0);
    expect(Object.fromEntries(NAMES.map((name) => [name, at.read(name)]))).toEqual(files('new'));
    expect((await at.run('git status --porcelain')).stdout).toBe(' M ab\n');
  });
});

it(
  'checks a project without its package manager, unless the command calls it',
  { timeout: 120_000 },
  async () => {
    const at = project({
      'package.json': '{"scripts":{"test":"test -f a"}}',
      'bun.lock': '',
      a: '',
    });
    at.write({ a: 'edited\n' });
    const withoutBun =
      'PATH=$(echo "$PATH" | tr : "\\n" | while read -r at; do [ -x "$at/bun" ] || printf %s: "$at"; done)';
    const check = async (args: string) =>
      JSON.parse((await at.run(`${withoutBun} skein check --evidence off ${args}`)).stdout);
    expect(await check('')).toMatchObject({ exit: 0, verdict: 'passed' });
    expect(await check("--check 'test -s a || test -f a'")).toMatchObject({
      exit: 0,
      verdict: 'passed',
    });
    expect(await check("--check 'bun test'")).toMatchObject({
      exit: 4,
      next: 'npm install --global bun',
    });
  },
);

it(
  'names the command that installs the missing tool of a workspace member',
  { timeout: 120_000 },
  async () => {
    const at = project({
      'package.json': '{"workspaces":["web"]}',
      'bun.lock': '',
      'web/package.json':
        '{"scripts":{"test":"absent-runner"},"devDependencies":{"absent-runner":"1"}}',
      '.gitignore': 'tools/bin/\n',
      'tools/README': '',
    });
    at.write({ 'tools/bin/other': '', 'web/a.js': 'export {};\n' });
    const text = JSON.stringify(await skein(at, 'check --evidence off'));
    expect(text).toContain('Install them with bun install');
    expect(text).not.toContain('It needs tools/bin/');
  },
);

describe('a runaway mutant', { timeout: 120_000 }, () => {
  // Any fault that changes the result makes the test allocate 400 MB and wait.
  const TEST = `import { size } from './size.mjs';
import test from 'node:test';
test('size', () => {
  if (size(2) === 3) return;
  globalThis.kept = Buffer.alloc(4e8, 1);
  return new Promise((resolve) => setTimeout(resolve, 60_000));
});
`;
  const size = (expression: string) => `export function size(n) {\n  return ${expression};\n}\n`;
  const files = {
    'skein.yaml': 'checks: ["node --test"]\nlimits: { each: { memory: 350M } }\n',
    'size.mjs': size('n + 1'),
    'size.test.mjs': TEST,
  };
  const REASON = 'gave no result: it exceeded the limit each.memory (350 MB of memory)';

  it('is stopped by the per-program limit in skein check', async () => {
    const at = project(files);
    at.write({ 'size.mjs': size('n * 2 - 1') });
    const document = await skein(at, 'check --evidence full');
    expect(document.verdict).toBe('passed');
    expect(JSON.stringify(document)).toContain(REASON);
  });

  it('is stopped by the per-program limit in a run', async () => {
    const at = project({ ...files, 'next.txt': size('n * 2 - 1') });
    const document = await skein(
      at,
      "run -m 'Rewrite size' --agent 'cp next.txt size.mjs' --evidence full",
    );
    expect(document.exit.code).toBe(0);
    expect(JSON.stringify(document)).toContain(REASON);
  });
});
