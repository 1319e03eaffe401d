/** `skein doctor` in real repositories that lack something, have something broken, or are fit. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { Check } from 'typebox/value';
import { expect, test } from 'vitest';
import { openRuns } from '../../../src/entry/index.ts';
import { EXTRAS } from '../../../src/operations/repo/optional-packages.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { SCHEMAS, type Surface } from '../../../src/surfaces/shared/index.ts';
import { SqliteStore } from '../../../src/runtime/embedded/index.ts';
import type { DoctorDocument } from '../../../src/surfaces/shared/schema.ts';
import { CALCULATOR, HAS_FULL_SANDBOX, repository } from '../../features/runs/repositories.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const PROJECT = { ...CALCULATOR, 'skein.yaml': `sandbox: { enabled: ${HAS_FULL_SANDBOX} }\n` };

/** Piped, with a person at stderr: the document and the page at once. */
async function doctor(
  cwd: string,
): Promise<{ code: number; document: DoctorDocument; page: string }> {
  const said = { stdout: '', stderr: '' };
  const terminal = (name: keyof typeof said): Surface['stdout'] => ({
    write: (text) => void (said[name] += text),
    isTTY: name === 'stderr',
    columns: 100,
    rows: 24,
    colors: 1,
  });
  const env = { NO_COLOR: '1', LANG: 'C.UTF-8' };
  const surface = {
    ...processSurface(openRuns),
    cwd,
    env,
    stdout: terminal('stdout'),
    stderr: terminal('stderr'),
  };
  const code = await main(['doctor'], surface);
  const document = JSON.parse(said.stdout) as DoctorDocument;
  expect(Check(SCHEMAS['doctor.v1.json']!, document)).toBe(true);
  return { code, document, page: said.stderr };
}

const about = ({ findings }: DoctorDocument, name: string) =>
  findings.find((one) => one.about === name);

test('changes nothing in a healthy repository, and does not create .skein', async () => {
  const top = repository('doctor', PROJECT);
  const { code, document, page } = await doctor(top);
  expect(code).toBe(0);
  expect(document.fit).toBe(true);
  expect(existsSync(join(top, '.skein'))).toBe(false);
  expect(about(document, 'checks')).toMatchObject({ state: 'fit', what: 'npm test' });
  expect(page).toMatch(/^ready/);
  expect(page).toMatch(/^ {2}✓ node +\d+\.\d+\.\d+$/m);
});

test('reports damaged, newer, halted or waiting state with the next step', async () => {
  const top = repository('doctor-ill', PROJECT);
  const home = join(top, '.skein');
  for (const run of ['3', '4']) mkdirSync(join(home, 'runs', run), { recursive: true });
  writeFileSync(join(home, 'runs', '3', 'store.db'), 'no database at all'.repeat(100));
  const path = join(home, 'runs', '4', 'store.db');
  const store = new SqliteStore({ path, realm: 'r', host: '0'.repeat(12) });
  await new Promise<void>((resolve, reject) =>
    store.open((error) => (error === null ? resolve() : reject(error))),
  );
  await new Promise<void>((resolve) => store.close(resolve));
  const database = new DatabaseSync(path);
  database.exec('PRAGMA user_version = 99');
  database.close();
  const opened = await openRuns(top);
  if (!opened.ok) throw new Error(opened.problem.what);
  await opened.value.halt({ scope: 'global', level: 'FROZEN', reason: 'lunch', key: null });

  const orders = readFileSync(join(home, 'halt.db'));
  const { code, document, page } = await doctor(top);
  expect(code).toBe(0);
  expect(about(document, 'halt')).toEqual({
    about: 'halt',
    state: 'less',
    what: expect.stringMatching(/everything is FROZEN by .*: lunch/),
    next: 'skein thaw all',
  });
  expect(about(document, 'run 3')).toMatchObject({
    state: 'less',
    what: expect.stringContaining('damaged'),
  });
  expect(about(document, 'run 4')).toMatchObject({
    state: 'less',
    what: expect.stringContaining('use a newer Skein'),
  });
  expect(page).toMatch(/^ready, \d warnings/);
  expect(page).toContain('    next:  skein thaw all\n');
  expect(readFileSync(join(home, 'halt.db')).equals(orders)).toBe(true);
});

test('it warns without a repository, and exits with 4 for an old git or unreadable settings', async () => {
  const nowhere = await doctor(temporaryDirectory('doctor-nowhere'));
  expect(nowhere.code).toBe(0);
  expect(nowhere.document.repository).toBeNull();
  expect(about(nowhere.document, 'repository')).toMatchObject({
    state: 'less',
    next: expect.stringContaining('skein init --fleet'),
  });
  expect(nowhere.page).toMatch(/^ready, 1 warning/);

  const top = repository('doctor-old', CALCULATOR);
  writeFileSync(join(top, 'skein.yaml'), 'limts: 3\n');
  expect(about((await doctor(top)).document, 'settings')).toMatchObject({ state: 'missing' });

  const bin = temporaryDirectory('doctor-bin');
  writeFileSync(join(bin, 'git'), '#!/bin/sh\necho git version 2.30.1\n');
  chmodSync(join(bin, 'git'), 0o755);
  const before = process.env.PATH;
  process.env.PATH = `${bin}:${before}`;
  try {
    const { code, document } = await doctor(top);
    expect(code).toBe(4);
    expect(document.findings.filter(({ state }) => state === 'missing')).toEqual([
      {
        about: 'git',
        state: 'missing',
        what: 'git version 2.30.1 is too old',
        next: expect.stringContaining('install git 2.38'),
      },
    ]);
  } finally {
    process.env.PATH = before;
  }
});

test('checks for every optional peer dependency', () => {
  const { peerDependencies } = JSON.parse(
    readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
  ) as {
    peerDependencies: Record<string, string>;
  };
  expect(EXTRAS.flatMap(({ packages }) => packages).toSorted()).toEqual(
    Object.keys(peerDependencies).toSorted(),
  );
  expect(readdirSync(new URL('../../../schema/', import.meta.url))).toContain('doctor.v1.json');
});
