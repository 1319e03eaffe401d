import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { grantedFiles } from './io/environment/granted-files.ts';
import { settingsLeftBehindNotes, withIncludedFiles } from './included-files.ts';

const FILES = [
  '.env',
  'api/.env',
  'api/.env.production',
  'node_modules/a/.env',
  'untracked.txt',
  'CLAUDE.local.md',
  '.claude/skills/a/SKILL.md',
];

function project(include) {
  const repository = mkdtempSync(join(tmpdir(), 'skein-included-'));
  onTestFinished(() => rmSync(repository, { recursive: true }));
  execFileSync('git', ['init', '-q', repository]);
  for (const path of FILES) {
    mkdirSync(dirname(join(repository, path)), { recursive: true });
    writeFileSync(join(repository, path), path);
  }
  writeFileSync(join(repository, '.gitignore'), '.env*\nnode_modules\n*.local.md\n.claude/\n');
  if (include !== undefined) writeFileSync(join(repository, '.worktreeinclude'), include);
  return repository;
}

const access = async (repository) => (await withIncludedFiles(undefined, repository)).value;

it.each([
  ['.env\n', ['.env', 'api/.env']],
  ['/.env', ['.env']],
  [Buffer.from('\uFEFF/.env', 'utf16le'), ['.env']],
  ['\uFEFF.env*  \r\n# a comment\r\n\r\n!*.production\r\n', ['.env', 'api/.env']],
  ['.claude/\n', ['.claude/skills/a/SKILL.md']],
  ['untracked.txt\nmissing\n', []],
])('grants the git-ignored files that %j matches', async (include, expected) => {
  const repository = project(include);
  expect(await grantedFiles(repository, await access(repository))).toEqual(expected);
});

it('keeps the patterns that the run started with', async () => {
  const repository = project('/.env');
  const planned = await access(repository);
  writeFileSync(join(repository, '.worktreeinclude'), '*');
  expect(await grantedFiles(repository, planned)).toEqual(['.env']);
});

it('refuses a file that is not UTF-8', async () => {
  const { problem } = await withIncludedFiles(
    undefined,
    project(Buffer.from('.env\ngröße', 'latin1')),
  );
  expect(problem.what).toBe('line 2 of .worktreeinclude is not valid UTF-8');
});

it("names a preset's settings that stay behind, with a command that brings them along", async () => {
  const repository = project('/.env');
  const agents = [{ kind: 'preset', argv: ['claude'] }];
  const notes = async () =>
    settingsLeftBehindNotes({ agents, repository, access: await access(repository) });
  const [note] = await notes();
  expect(note).toContain(
    'claude will work without your git-ignored CLAUDE.local.md, .claude/skills;',
  );

  execFileSync('sh', ['-c', note.slice(note.indexOf('printf'))], { cwd: repository });
  expect(await notes()).toEqual([]);
  expect(await grantedFiles(repository, await access(repository))).toContain('.env');
});
