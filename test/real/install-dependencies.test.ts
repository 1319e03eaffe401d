/** Changed dependencies with the real package managers, against registries on loopback. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { userWith, writeFiles } from '../features/runs/checks/installing.ts';
import { INTEROP } from '../seeds.ts';

const has = (tool: string): boolean => spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0;
const json = JSON.stringify;

async function registry() {
  const files = new Map<string, string | Buffer>();
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(request.url!);
    const body = files.get(request.url!);
    response.writeHead(body === undefined ? 404 : 200, {
      'content-type': request.url!.endsWith('/') ? 'text/html' : 'application/json',
    });
    response.end(body ?? '{}');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, files, asked };
}

async function userOf(...args: Parameters<typeof userWith>) {
  const user = await userWith(...args);
  onTestFinished(() => user.sh('chmod -R u+w ..')); // read-only caches could not be removed
  return user;
}

const app = (dependencies: object, more: object = {}): string =>
  json({ name: 'app', private: true, dependencies, ...more });

/** Each package exports `name@version`. */
async function nodeUser(files: Record<string, string>) {
  const served = await registry();
  const user = await userOf(files);
  await writeFiles(user.home, {
    '.npmrc': `registry=${served.url}/\n${served.url.slice(5)}/:_authToken=dummy-token\n`,
  });
  const versions = new Map<string, object>();
  const publish = async (name: string, version: string, more: object = {}): Promise<void> => {
    const directory = join(user.repository.home, 'packed', name, version);
    await writeFiles(directory, {
      'package/package.json': json({ name, version, ...more }),
      'package/index.js': `module.exports = '${name}@${version}';`,
    });
    await user.sh('tar czf p.tgz package', directory);
    const tarball = readFileSync(join(directory, 'p.tgz'));
    const path = `/${name}/-/${name}-${version}.tgz`;
    const dist = {
      tarball: served.url + path,
      shasum: createHash('sha1').update(tarball).digest('hex'),
      integrity: `sha512-${createHash('sha512').update(tarball).digest('base64')}`,
    };
    versions.set(name, { ...versions.get(name), [version]: { name, version, dist, ...more } });
    served.files
      .set(path, tarball)
      .set(
        `/${name}`,
        json({ name, 'dist-tags': { latest: version }, versions: versions.get(name) }),
      );
  };
  for (const [name, version] of [
    ['a', '1.0.0'],
    ['a', '2.0.0'],
    ['b', '1.0.0'],
    ['c', '1.0.0'],
  ]) {
    await publish(name!, version!);
  }
  /** Fills the user's cache from another project. */
  const cache = async (command: string): Promise<void> => {
    await writeFiles(user.home, { 'other/package.json': '{}' });
    await user.sh(command, join(user.home, 'other'));
  };
  /**
   * The edits with the lock file that an agent would hand in. Yarn cannot use its cache without
   * one.
   */
  const locked = async (
    manager: string,
    edits: Record<string, string>,
  ): Promise<Record<string, string>> => {
    if (manager !== 'yarn') return edits;
    const directory = join(user.repository.home, 'agent');
    await user.repository.checkout(user.repository.tree(), directory);
    await writeFiles(directory, edits);
    return {
      ...edits,
      'yarn.lock': `${await user.sh('yarn install --silent && cat yarn.lock', directory)}\n`,
    };
  };
  return { ...user, served, publish, cache, locked };
}

const loads = (name: string): string => `node -p "try { require('${name}') } catch { 'missing' }"`;

describe.each(['npm', 'pnpm', 'yarn'])('%s', (manager) => {
  // The next test also has pnpm and Yarn install offline.
  if (INTEROP || manager === 'npm') {
    it.skipIf(!has(manager))(
      `installs changed dependencies with ${manager}, offline where the cache has them`,
      async () => {
        const user = await nodeUser({ 'package.json': app({ a: '1.0.0' }) });
        await user.sh(`${manager} install`);
        await user.cache(`${manager} add b@1.0.0`);
        const adding = await user.locked(manager, {
          'package.json': app({ a: '1.0.0', b: '1.0.0' }),
        });
        const listing = `find ${user.home} node_modules -type f -printf '%p %s %T@\\n' | sort`;
        const before = await user.sh(listing);
        user.served.asked.length = 0;

        const added = await user.checkout(adding);
        expect(added.problem).toBeNull();
        expect(await added.run(loads('a'))).toBe('a@1.0.0');
        expect(await added.run(loads('b'))).toBe('b@1.0.0');
        const removed = await user.checkout({ 'package.json': app({}) });
        expect(removed.problem).toBeNull();
        expect(await removed.run(loads('a'))).toBe('missing');
        const bump = { 'package.json': app({ a: '2.0.0' }) };
        expect((await user.checkout(bump)).problem?.kind).toBe('needs-network');
        expect(user.served.asked).toEqual([]);

        const online = await user.checkout(bump, { online: true });
        expect(online.problem).toBeNull();
        expect(await online.run(loads('a'))).toBe('a@2.0.0');
        user.started.length = 0;
        expect(await (await user.checkout(bump)).run(loads('a'))).toBe('a@2.0.0');
        expect(user.started).toEqual([]);
        expect(
          (await user.checkout({ 'package.json': app({ nothing: '1.0.0' }) }, { online: true }))
            .problem?.kind,
        ).toBe('broken');
        expect(await user.sh(listing)).toBe(before);
      },
    );
  }

  it.skipIf(!has(manager))(
    `keeps the packages of a ${manager} workspace pointing into the checkout`,
    async () => {
      const sibling = { lib: manager === 'pnpm' ? 'workspace:*' : '*' };
      const user = await nodeUser({
        'package.json': app({}, { workspaces: ['packages/*'] }),
        ...(manager === 'pnpm' ? { 'pnpm-workspace.yaml': 'packages:\n  - packages/*\n' } : {}),
        'packages/lib/package.json': json({ name: 'lib', version: '1.0.0' }),
        'packages/lib/index.js': "module.exports = 'old';",
        'packages/web/package.json': json({
          name: 'web',
          version: '1.0.0',
          dependencies: { ...sibling, a: '1.0.0' },
        }),
      });
      await user.sh(`${manager} install`);
      await user.cache(`${manager} add b@1.0.0`);
      const edits = await user.locked(manager, {
        'packages/lib/package.json': json({
          name: 'lib',
          version: '1.0.0',
          dependencies: { b: '1.0.0' },
        }),
        'packages/lib/index.js': "module.exports = require('b');",
      });
      const found = await user.checkout(edits);
      expect(found.problem).toBeNull();
      expect(await found.run(`cd packages/web && ${loads('lib')} && ${loads('a')}`)).toBe(
        'b@1.0.0\na@1.0.0',
      );
    },
  );

  it.skipIf(!has(manager))(
    `lets an agent add a package with ${manager} in its workspace`,
    async () => {
      const user = await nodeUser({ 'package.json': app({ a: '1.0.0' }) });
      await user.sh(`${manager} install`);
      const workspace = await user.checkout({});
      await workspace.run(`${manager} add b@1.0.0`);
      expect(await workspace.run(`${loads('a')} && ${loads('b')}`)).toBe('a@1.0.0\nb@1.0.0');
      expect(await workspace.run('cat *lock*')).not.toContain('a repo');
      expect(await user.sh(`${loads('a')} && ${loads('b')}`)).toBe('a@1.0.0\nmissing');
    },
  );
});

describe('npm', () => {
  it('gives an agent real packages where npm would write a new lock file', async () => {
    const user = await nodeUser({ 'package.json': app({ a: '1.0.0' }) });
    await user.sh('npm install --no-package-lock');
    const workspace = await user.checkout({});
    await workspace.run('npm install b@1.0.0');
    expect(Object.keys(JSON.parse(await workspace.run('cat package-lock.json')).packages)).toEqual([
      '',
      'node_modules/a',
      'node_modules/b',
    ]);
  });

  it("runs a dependency's install script without the user's login, and never the project's own", async () => {
    const user = await nodeUser({ 'package.json': app({}) });
    await user.publish('built', '1.0.0', {
      scripts: { postinstall: 'cat "$npm_config_userconfig" > built' },
    });
    const found = await user.checkout(
      {
        'package.json': app(
          { built: '1.0.0' },
          { scripts: { postinstall: 'touch node_modules/own' }, allowScripts: { built: true } },
        ),
      },
      { online: true },
    );
    expect(found.problem).toBeNull();
    expect(await found.run('cat node_modules/built/built')).toBe(`registry=${user.served.url}/`);
    expect(existsSync(join(found.clone, 'node_modules/own'))).toBe(false);
  });

  it("does not keep an offline installation that lacks this platform's binary", async () => {
    const user = await nodeUser({ 'package.json': app({}) });
    const binary = `tool-${process.platform}-${process.arch}`;
    await user.publish('tool', '1.0.0', { optionalDependencies: { [binary]: '1.0.0' } });
    await user.cache('npm install tool');
    const found = await user.checkout({ 'package.json': app({ tool: '1.0.0' }) });
    expect(found.problem).toEqual({
      kind: 'needs-network',
      detail: expect.stringContaining(binary),
    });
  });

  it('installs what the user has declared but not installed yet', async () => {
    const user = await nodeUser({ 'package.json': app({ a: '1.0.0' }) });
    await user.sh('npm install');
    await user.cache('npm install b@1.0.0');
    await user.repository.write({ 'package.json': app({ a: '1.0.0', b: '1.0.0' }) });
    expect(await (await user.checkout({})).run(loads('b'))).toBe('b@1.0.0');
  });
});

it.skipIf(!has('go') || !has('python3'))(
  "downloads a Go module only when it may install a change's dependencies online (needs go and python3)",
  async () => {
    const served = await registry();
    const user = await userOf(
      { 'go.mod': 'module app\ngo 1.19\n', 'main.go': 'package main\nfunc main() {}\n' },
      { GOPROXY: served.url, GOSUMDB: 'off' },
    );
    const source = join(user.repository.home, 'module', 'source');
    await writeFiles(source, {
      'example.test/m@v1.0.0/go.mod': 'module example.test/m\n',
      'example.test/m@v1.0.0/m.go': 'package m\n',
    });
    await user.sh(
      "python3 -c \"import zipfile,glob; z=zipfile.ZipFile('../packed.zip','w'); [z.write(f) for f in glob.glob('*/*/*')]; z.close()\"",
      source,
    );
    served.files.set('/example.test/m/@v/v1.0.0.zip', readFileSync(join(source, '../packed.zip')));
    served.files
      .set('/example.test/m/@v/v1.0.0.mod', 'module example.test/m\n')
      .set('/example.test/m/@v/v1.0.0.info', json({ Version: 'v1.0.0' }));
    const edits = {
      'go.mod': 'module app\ngo 1.19\nrequire example.test/m v1.0.0\n',
      'main.go': 'package main\nimport _ "example.test/m"\nfunc main() {}\n',
    };
    await writeFiles(join(source, '../agent'), edits);
    const sum = await user.sh('go mod tidy && cat go.sum', join(source, '../agent'), {
      GOMODCACHE: join(source, '../cache'),
    });
    const change = { ...edits, 'go.sum': `${sum}\n` };
    expect((await user.checkout(change)).problem?.kind).toBe('needs-network');
    const online = await user.checkout(change, { online: true });
    expect(online.problem).toBeNull();
    expect(await online.run('GOPROXY=off go list -buildvcs=false -deps . | grep example')).toBe(
      'example.test/m',
    );
    expect(existsSync(join(user.home, 'go/pkg/mod/example.test'))).toBe(false);
    expect(await user.checkout({ 'go.mod': 'module app\ngo 1.18\n' })).toMatchObject({
      problem: null,
      directories: [],
    });
  },
);

it.skipIf(!has('cargo'))(
  "downloads a crate only when it may install a change's dependencies online (needs cargo)",
  async () => {
    const served = await registry();
    const own = '[package]\nname = "app"\nversion = "0.1.0"\nedition = "2021"\n';
    const user = await userOf(
      { 'Cargo.toml': own, 'src/lib.rs': '' },
      // Before Cargo 1.68, as in Debian 12, a sparse registry is an unstable feature.
      { RUSTUP_HOME: process.env.RUSTUP_HOME ?? join(homedir(), '.rustup'), RUSTC_BOOTSTRAP: '1' },
    );
    await writeFiles(user.home, {
      '.cargo/config.toml': `[unstable]\nsparse-registry = true\n[source.crates-io]\nreplace-with = "local"\n[source.local]\nregistry = "sparse+${served.url}/"\n`,
      'demo-1.0.0/Cargo.toml': '[package]\nname = "demo"\nversion = "1.0.0"\n',
      'demo-1.0.0/src/lib.rs': '',
    });
    await user.sh('tar czf demo.crate demo-1.0.0', user.home);
    const crate = readFileSync(join(user.home, 'demo.crate'));
    const entry = {
      name: 'demo',
      vers: '1.0.0',
      deps: [],
      features: {},
      cksum: createHash('sha256').update(crate).digest('hex'),
    };
    served.files
      .set('/config.json', json({ dl: served.url }))
      .set('/de/mo/demo', json(entry))
      .set('/demo/1.0.0/download', crate);
    const change = { 'Cargo.toml': `${own}[dependencies]\ndemo = "1"\n` };
    expect((await user.checkout(change)).problem?.kind).toBe('needs-network');
    const online = await user.checkout(change, { online: true });
    expect(online.problem).toBeNull();
    expect(existsSync(join(online.clone, 'Cargo.lock'))).toBe(false);
    expect(await online.run('cargo tree --offline')).toContain('demo v1.0.0');
    expect(await user.checkout({ 'Cargo.toml': own.replace('0.1.0', '0.2.0') })).toMatchObject({
      problem: null,
      directories: [],
    });
  },
);

it.skipIf(spawnSync('python3', ['-m', 'pip', '-V']).status !== 0)(
  'installs a Python requirement that is not met (needs pip)',
  async () => {
    const served = await registry();
    const project = (required: string, docs = 'absent==1'): string =>
      `[project]\nname = "app"\ndependencies = [${required}]\n[dependency-groups]\ndocs = ["${docs}"]\n`;
    const pyenv =
      process.env.PYENV_ROOT === undefined ? {} : { PYENV_ROOT: process.env.PYENV_ROOT };
    const user = await userOf(
      { 'pyproject.toml': project('') },
      { PIP_INDEX_URL: served.url, PIP_CONFIG_FILE: '/dev/null', ...pyenv },
    );
    const source = join(user.repository.home, 'wheel', 'source');
    await writeFiles(source, {
      'skeindemo.py': 'version = 2',
      'skeindemo-2.0.dist-info/METADATA': 'Metadata-Version: 2.1\nName: skeindemo\nVersion: 2.0\n',
      'skeindemo-2.0.dist-info/WHEEL':
        'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
      'skeindemo-2.0.dist-info/RECORD': '',
    });
    await user.sh('python3 -m zipfile -c ../packed.zip *', source);
    served.files.set(
      '/skeindemo-2.0-py3-none-any.whl',
      readFileSync(join(source, '../packed.zip')),
    );
    served.files.set(
      '/skeindemo/',
      '<!DOCTYPE html><a href="/skeindemo-2.0-py3-none-any.whl">wheel</a>',
    );
    expect(
      await user.checkout({ 'pyproject.toml': project('"pip>=1"', 'absent==2') }),
    ).toMatchObject({
      problem: null,
      directories: [],
      notes: [expect.stringContaining('optional requirements were not installed')],
    });
    const change = { 'pyproject.toml': project('"skeindemo>=2"') };
    expect((await user.checkout(change)).problem?.kind).toBe('needs-network');
    const online = await user.checkout(change, { online: true });
    expect(online.problem).toBeNull();
    expect(await online.run('python3 -c "import skeindemo; print(skeindemo.version)"')).toBe('2');
  },
);
