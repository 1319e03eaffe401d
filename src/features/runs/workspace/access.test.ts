import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import {
  copyGrantedFiles,
  grantedFiles,
  grantedFilesStamp,
} from './io/environment/granted-files.ts';
import { checkedAccess, resolveGrants, hiddenLoginNotes } from './access.ts';

const base = temporaryDirectory('access');
const repository = join(base, 'repo');
const IGNORED = [
  '.env',
  'app/.env',
  'config/local/a.json',
  'config/local/b.json',
  'node_modules/x/.env',
  '.skein/.env',
];
for (const name of [...IGNORED, 'untracked.txt']) {
  mkdirSync(dirname(join(repository, name)), { recursive: true });
  writeFileSync(join(repository, name), name);
}
writeFileSync(join(repository, '.gitignore'), '.env\nlocal/\nnode_modules\n');
execFileSync('git', ['init', '-q'], { cwd: repository });

const access = (given: object) => ({ read: [], files: [], services: [], ...given });

it('parses the paths, ports and sockets granted to a sandbox in every documented form', () => {
  const given = access({
    read: ['~/.aws', '.env', '/etc/x'],
    services: ['5432', 'localhost:5432', '[::1]:80', 'run/db.sock'],
  });
  expect(resolveGrants(given, '/r')).toEqual({
    read: [join(homedir(), '.aws'), '/r/.env', '/etc/x'],
    ports: [5432, 80],
    sockets: ['/r/run/db.sock'],
  });
});

it.each([
  [{ read: ['absent'] }, 'missing', 'absent does not exist'],
  [{ read: ['a\0b'] }, 'usage', 'must be one line'],
  [{ read: Array.from({ length: 257 }, () => '.') }, 'usage', 'at most 256'],
  [{ files: ['a/../../x'] }, 'usage', 'must lie inside the repository'],
  [{ files: ['*.secret'] }, 'missing', 'matches no git-ignored file'],
  [{ files: ['untracked.txt'] }, 'missing', 'must be added to .gitignore'],
  [{ services: ['65536'] }, 'usage', 'from 1 to 65535'],
  [{ services: ['db.example.invalid:5432'] }, 'usage', 'for this machine only'],
  [{ services: ['./db.sock'] }, 'missing', 'start the service first'],
  [{ services: ['./.env'] }, 'usage', 'is not a Unix socket'],
])(
  "rejects an invalid path or service in the sandbox's access settings, with the reason (%#)",
  async (given, kind, words) => {
    expect(await checkedAccess(access(given), repository)).toMatchObject({
      problem: { kind, what: expect.stringContaining(words) },
    });
  },
);

it('notes cloud credentials that the sandbox hides, until they are granted or not needed', () => {
  const agents = [{ kind: 'preset', argv: ['claude'] }];
  const notes = (spec = {}, env = {}) =>
    hiddenLoginNotes(
      { agents, repository, sandbox: 'full', ...spec },
      { HOME: base, CLAUDE_CODE_USE_BEDROCK: '1', ...env },
    );
  expect(notes()).toEqual([]);
  mkdirSync(join(base, '.aws'));
  expect(notes()).toEqual([
    expect.stringMatching(/^CLAUDE_CODE_USE_BEDROCK is set.* add --sandbox-read ~\/\.aws$/),
  ]);
  expect(notes({ agents: [], reviewer: agents[0] })).toEqual(notes());
  expect(notes({ access: access({ read: ['../.aws'] }) })).toEqual([]);
  expect(notes({ sandbox: 'none' })).toEqual([]);
  expect(notes({}, { AWS_ACCESS_KEY_ID: 'dummy' })).toEqual([]);
});

it('accepts sandbox access settings whose paths and services exist', async () => {
  const given = access({
    read: ['.env'],
    files: ['./.env', 'config/local/', 'config/local/a.json'],
    services: ['5432'],
  });
  expect(await checkedAccess(given, repository)).toEqual({ ok: true, value: given });
});

it('copies the files of sandbox.files into a clone, but never over a file or through a link', async () => {
  const given = access({ files: ['**/.env', 'config'] });
  expect(await grantedFiles(repository, given)).toEqual(IGNORED.slice(0, 4));
  const [tree, outside] = [join(base, 'tree'), join(base, 'outside')];
  for (const directory of [tree, outside]) mkdirSync(directory);
  symlinkSync(outside, join(tree, 'app'));
  writeFileSync(join(tree, '.env'), 'committed');
  await copyGrantedFiles(repository, tree, given);
  expect(
    ['.env', 'config/local/b.json'].map((name) => readFileSync(join(tree, name), 'utf8')),
  ).toEqual(['committed', 'config/local/b.json']);
  expect(readdirSync(outside)).toEqual([]);
});

it('fingerprints the content of the files in sandbox.files', async () => {
  const given = access({ files: ['.env'] });
  const before = await grantedFilesStamp(repository, given);
  expect(await grantedFilesStamp(repository, given)).toBe(before);
  writeFileSync(join(repository, '.env'), 'changed');
  expect(await grantedFilesStamp(repository, given)).not.toBe(before);
  expect(await grantedFilesStamp(repository, undefined)).toBe('');
});
