/** `skein init` in a real repository, through the verb and the runtime that a person calls. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Check } from 'typebox/value';
import { openRuns } from '../../../src/entry/index.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { SCHEMAS, type Surface } from '../../../src/surfaces/shared/index.ts';
import { runInProcess } from '../../features/runs/process.ts';
import { scratchProject } from '../../manual/examples.ts';
import { CALCULATOR, git, repository } from '../../features/runs/repositories.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

async function skein(
  cwd: string,
  ...args: string[]
): Promise<{ code: number; out: string; document: Record<string, unknown> }> {
  let out = '';
  const surface: Surface = {
    ...processSurface(openRuns),
    cwd,
    env: {},
    stdout: { write: (text) => void (out += text), isTTY: false, columns: 80, rows: 24, colors: 1 },
    stderr: { write: () => {}, isTTY: false, columns: 80, rows: 24, colors: 1 },
  };
  const code = await main(args, surface);
  return {
    code,
    out,
    document: (out.startsWith('{') ? JSON.parse(out) : {}) as Record<string, unknown>,
  };
}

test('writes the detected settings to skein.yaml, and shows a diff instead of overwriting an existing file', async () => {
  const top = repository('init', CALCULATOR);
  const path = join(top, 'skein.yaml');
  const before = (await skein(top, 'plan', '--reproduce')).document;

  const printed = await skein(top, 'init', '--print');
  expect(printed.code).toBe(0);
  expect(existsSync(path)).toBe(false);

  const written = await skein(join(top, 'test'), 'init');
  expect(written.code).toBe(0);
  expect(Check(SCHEMAS['init.v1.json']!, written.document)).toBe(true);
  expect(readFileSync(path, 'utf8')).toBe(printed.out);
  // The sources must not change: only a detected check follows a change's own scripts. A note says
  // that the file is not committed.
  const withoutNotes = (plan: Record<string, unknown>): unknown => ({ ...plan, notes: [] });
  const after = (await skein(top, 'plan')).document;
  expect((after.commands as unknown[]).length).toBeGreaterThan(0);
  expect(withoutNotes(after)).toEqual(withoutNotes(before));

  expect((await skein(top, 'plan', '--check', 'true')).document.commands[0].source).toBe('--check');

  writeFileSync(path, 'limits: { minutes: 3 }\n');
  const refused = await skein(top, 'init');
  expect(refused.code).toBe(2);
  expect(readFileSync(path, 'utf8')).toBe('limits: { minutes: 3 }\n');
  expect(refused.document.details).toContain('- limits: { minutes: 3 }');
  expect(refused.document.details).toContain(
    '+   attempts: 3 # failed attempts before a task is left open',
  );
  rmSync(path);
});

test('outside git, doctor finds nothing missing and init writes a fleet', async () => {
  const directory = temporaryDirectory('init');
  const { code, document } = await skein(directory, 'doctor');
  expect(code).toBe(0);
  expect(document.findings[0].next).toEqual(expect.stringContaining('skein init --fleet'));
  expect((await skein(directory, 'init')).document).toMatchObject({
    path: join(directory, 'fleet.ts'),
    written: true,
  });
});

test.each(['init --fleet', 'init --chat', 'init', 'init --shards'])(
  'the starter of skein %s has a .gitignore',
  async (line) => {
    const made = scratchProject();
    const { directory } = made;
    const read = (path) => made.read(path);
    expect((await skein(directory, ...line.split(' '), '--print')).code).toBe(0);
    expect(readdirSync(directory)).toEqual([]);
    expect((await skein(directory, ...line.split(' '))).code).toBe(0);
    expect(read('.gitignore')).toBe('node_modules\n.env\n.skein\n');
  },
);

test.each([
  [true, 'node_modules/\r\n.env*\r\n# mine', '\n.skein\n', 'added .skein to .gitignore\n'],
  [true, '**/node_modules\n.*\n!.gitignore\n', '', ''],
  [
    true,
    '.env/\n',
    'node_modules\n.env\n.skein\n',
    'added node_modules, .env, .skein to .gitignore\n',
  ],
  [false, '/node_modules/\n.skein\n', '.env\n', 'added .env to .gitignore\n'],
])(
  'an existing .gitignore gets only what it lacks (in git: %s, %j)',
  async (isInGit, before, added, stderr) => {
    const made = scratchProject({ git: isInGit, files: { '.gitignore': before } });
    const { directory } = made;
    const read = (path) => made.read(path);
    expect(await runInProcess(directory, ['init', '--fleet'])).toMatchObject({ code: 0, stderr });
    expect(read('.gitignore')).toBe(before + added);
  },
);

test('a .gitignore that is a link is left alone, with a warning', async () => {
  const made = scratchProject({ files: { shared: 'dist\n' } });
  const { directory } = made;
  const read = (path) => made.read(path);
  symlinkSync('shared', join(directory, '.gitignore'));
  expect((await runInProcess(directory, ['init', '--fleet'])).stderr).toContain(
    'not written (it is not a regular file)',
  );
  expect(read('shared')).toBe('dist\n');
});

test("a starter's first commit has the whole copy of Skein, and neither packages nor keys", async ({
  annotate,
}) => {
  await annotate('copies Skein');
  const top = join(temporaryDirectory('starter'), 'app');
  mkdirSync(top);
  git(top, 'init', '-q');
  writeFileSync(join(top, '.gitignore'), 'dist\ncoverage\nschema\n');
  writeFileSync(join(top, '.env'), 'MODEL_API_KEY=example\n');
  expect((await skein(top, 'init', '--fleet')).code).toBe(0);
  expect(existsSync(join(top, 'vendor/skein/schema'))).toBe(true);
  const ignored = git(top, 'ls-files', '--others', '--ignored', '--exclude-standard');
  expect(ignored.trim().split('\n')).toEqual(['.env', 'node_modules/skein']);
});
