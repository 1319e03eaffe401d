import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { PassedSecrets } from '../../../src/features/runs/workspace/passed-secrets.ts';
import type { WorkTable } from '../../../src/features/runs/activities.ts';
import type { work } from '../../../src/features/runs/contracts/index.ts';
import { ActivityError } from '../../../src/runtime/embedded/index.ts';
import { takeActivity } from '../../../src/features/runs/workspace/io/index.ts';
import { type Bench, bench, FILES, makeRepository, sh, write } from './repository/support.ts';

const KEY = 'dummy-0000-1111-2222';
const guard = (table: Partial<WorkTable>) =>
  new PassedSecrets(['API_KEY', 'NODE_ENV'], [], { API_KEY: KEY, NODE_ENV: 'production' }).guard(
    table as WorkTable,
  );

async function take(b: Bench, workspace: string) {
  const payload = {
    run: b.run,
    repository: b.top,
    task: 't',
    fence: 1,
    workspace,
    base: b.base,
  } as work.TakePayload;
  const taken = (await guard({ 'work.take': takeActivity({ places: b.places }) })['work.take'](
    payload,
    b.io,
  ))!;
  return { ...taken, text: (await b.io.blobs.get(taken.patch)).toString() };
}

it('refuses a secret in text, binary data and a path, and keeps nothing that leads to it', async () => {
  const b = await bench(makeRepository());
  const { path } = await b.workspace();
  write(path, {
    'a.txt': `key = ${KEY}\n`,
    'data.bin': Buffer.from(`\0${KEY}`),
    'encoded.txt': Buffer.from(`me:${KEY}`).toString('base64'),
    'fine.txt': 'production\n',
    [`z-${KEY}`]: '',
  });
  const taken = await take(b, path);
  expect(taken.violations.map(({ rule, detail }) => `${rule} ${detail.split(';')[0]}`)).toEqual(
    ['a.txt', 'data.bin', 'encoded.txt', 'z-***'].map(
      (file) => `secret ${file}: contains the value of API_KEY`,
    ),
  );
  expect(taken.text).toMatch(/\+key = \*\*\*[^]*Binary files differ[^]*\+production/);
  expect(JSON.stringify(taken)).not.toMatch(new RegExp(`${KEY}|GIT binary patch`));
  expect(sh(b.top, 'diff', b.base, taken.commit)).toBe('');
  expect(sh(b.top, 'log', '--all', '--reflog', '-p', '--text')).not.toContain(KEY);
});

it('accepts moving or editing beside a secret that the base has, but not copying it', async () => {
  const b = await bench(makeRepository({ ...FILES, 'old.env': `A=1\nKEY=${KEY}\n` }));
  const { path } = await b.workspace();
  renameSync(join(path, 'old.env'), join(path, 'new.env'));
  write(path, { 'new.env': `A=2\nexport KEY=${KEY}\n` });
  const taken = await take(b, path);
  expect(taken.violations).toEqual([]);
  expect(taken.text).not.toContain(KEY);
  expect(sh(b.top, 'show', `refs/skein/${b.run}/t/1:new.env`)).toBe(`A=2\nexport KEY=${KEY}`);
  write(path, { 'copy.env': KEY });
  expect((await take(b, path)).violations).toContainEqual({
    rule: 'secret',
    detail: expect.stringMatching(/^copy\.env/),
  });
});

it('refuses a secret that a git filter hides, unless the file already held it', async () => {
  const top = makeRepository();
  for (const part of ['clean', 'smudge']) {
    sh(top, 'config', `filter.rot.${part}`, 'tr a-zA-Z n-za-mN-ZA-M');
  }
  write(top, { '.gitattributes': '*.enc filter=rot\n', 'old.enc': `KEY=${KEY}\n` });
  sh(top, 'add', '-A');
  sh(top, 'commit', '-qm', 'encrypt');
  const b = await bench(top);
  const { path } = await b.workspace();
  write(path, { 'old.enc': `A=1\nKEY=${KEY}\n` });
  expect((await take(b, path)).violations).toEqual([]);
  write(path, { 'new.enc': KEY });
  expect((await take(b, path)).violations).toEqual([
    { rule: 'secret', detail: expect.stringMatching(/^new\.enc: contains/) },
  ]);
});

it('masks secrets in results, blobs and errors, but keeps the names by which verdicts are compared', async () => {
  const b = await bench(makeRepository());
  const table = guard({
    'work.check': async (_payload, io) => {
      const blob = await io.blobs.put(
        JSON.stringify([{ check: `try ${KEY}`, tail: `bad ${KEY}` }]),
      );
      return { verdicts: [], violations: [], failure: `bad ${KEY}`, blob };
    },
    'work.vet': () => Promise.reject(new ActivityError(`bad ${KEY}`, { retryable: true })),
  });
  const { failure, blob } = await table['work.check']({} as work.CheckPayload, b.io);
  expect(failure).toBe('bad ***');
  expect(JSON.parse((await b.io.blobs.get(blob)).toString())).toEqual([
    { check: `try ${KEY}`, tail: 'bad ***' },
  ]);
  await expect(table['work.vet']({} as work.VetPayload, b.io)).rejects.toMatchObject({
    message: 'bad ***',
    retryable: true,
  });
});

it("masks the passwords in a proxy, a registry and an agent's endpoint, which are passed without being named", () => {
  const agent = { kind: 'preset', argv: ['claude'], passEnv: [] } as unknown as work.AgentSpec;
  const env = {
    https_proxy: 'http://me:dummy-one@proxy.example.org',
    npm_config_registry: 'https://me:dummy-two@registry.example.org',
    ANTHROPIC_BASE_URL: 'https://me:dummy-three@gateway.example.org',
    ANTHROPIC_MODEL: 'claude-sonnet-4-5-20250929',
    UNPASSED_KEY: 'dummy-four',
  };
  expect(new PassedSecrets([], [agent], env).mask(Object.values(env).join(' '))).toBe(
    Object.values(env)
      .join(' ')
      .replaceAll(/dummy-(?:one|two|three)/g, '***'),
  );
});

it('withholds a change that contains a file from sandbox.files, even when no secret is passed', async () => {
  const b = await bench(makeRepository());
  const { path } = await b.workspace();
  write(path, { '.env': 'PASSWORD=dummy-in-a-file\n' });
  const violations: work.Violation[] = [{ rule: 'secret', detail: '.env is an ignored file' }];
  const screened: WorkTable['work.take'] = async (payload, io) => ({
    ...(await takeActivity({ places: b.places })(payload, io))!,
    violations,
  });
  const table = new PassedSecrets([], [], {}).guard({ 'work.take': screened } as WorkTable, true);
  const payload = {
    run: b.run,
    repository: b.top,
    task: 't',
    fence: 1,
    workspace: path,
    base: b.base,
  } as work.TakePayload;
  const taken = (await table['work.take'](payload, b.io))!;
  expect(taken.violations).toEqual(violations);
  expect(
    `${(await b.io.blobs.get(taken.patch)).toString()}${sh(b.top, 'log', '--all', '--reflog', '-p')}`,
  ).not.toContain('dummy-in-a-file');
});

/**
 * The files of an agent's change that are rejected for a secret, given the base commit's files and
 * one passed variable.
 */
async function rejectedFiles(
  base: Record<string, string>,
  env: Record<string, string>,
  change: Record<string, string>,
) {
  const b = await bench(makeRepository({ ...FILES, ...base }));
  const { path } = await b.workspace();
  write(path, change);
  const table = new PassedSecrets(Object.keys(env), [], env).guard({
    'work.take': takeActivity({ places: b.places }),
  });
  const payload = {
    run: b.run,
    repository: b.top,
    task: 't',
    fence: 1,
    workspace: path,
    base: b.base,
  };
  return (await table['work.take'](payload, b.io)).violations.map(
    ({ detail }) => detail.split(':')[0],
  );
}

const urlWith = (password: string) => `postgres://app:${password}@localhost/app`;

it.each([
  ['bookshop', { 'README.md': '# bookshop\n' }],
  ['bookshop', { 'bookshop/price.js': '' }],
  ['qa-learning-site', { 'README.md': 'Welcome to qa-learning-site.\n' }],
  ['BookShop', { 'README.md': '# BookShop\n' }],
])('accepts the password %s as a word of %j, but not its URL or login', async (password, base) => {
  const change = {
    'word.js': `import './${password}/a.js';`,
    'url.js': urlWith(password),
    'login.js': `app:${password}@db`,
  };
  expect(await rejectedFiles(base, { DATABASE_URL: urlWith(password) }, change)).toEqual([
    'login.js',
    'url.js',
  ]);
});

it.each(['DATABASE_URL', 'DATABASE_DSN'])(
  'accepts the whole value of %s if the base has it',
  async (name) => {
    const url = urlWith('bookshop');
    expect(await rejectedFiles({ 'example.env': url }, { [name]: url }, { 'url.js': url })).toEqual(
      [],
    );
  },
);

it('accepts a plain word of the base that is the whole value of a variable', async () => {
  expect(
    await rejectedFiles(
      { 'README.md': 'bookshop' },
      { PGPASSWORD: 'bookshop' },
      { 'a.js': 'bookshop' },
    ),
  ).toEqual([]);
});

it.each([
  ['k3v9x2mq7w', 'k3v9x2mq7w'],
  ['xKqPzRtwLa', 'xKqPzRtwLa'],
  ['qwhzkxvbat', 'qwhzkxvbat'],
  ['bookshop', 'bookshops'],
  ['bookshop', 'another word'],
])('refuses the password %s if the base has %j', async (password, text) => {
  expect(
    await rejectedFiles(
      { 'README.md': text },
      { DATABASE_URL: urlWith(password) },
      { 'a.js': password },
    ),
  ).toEqual(['a.js']);
});
