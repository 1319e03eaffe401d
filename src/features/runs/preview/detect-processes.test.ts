import { expect, it } from 'vitest';
import { detectServers } from './detect-processes.ts';
import { workspaceBuilds } from './workspace-builds.ts';

const tree = (files) => ({
  treeFiles: Object.keys(files),
  readFile: async (path) => files[path] ?? null,
});
const detect = async (files, directory = '') =>
  (await detectServers(tree(files), directory, []))[0];
const directories = async (files, changed = []) =>
  (await detectServers(tree(files), '', changed)).map((each) => each.directory);
const scripts = (named: object) => JSON.stringify({ scripts: named });
const ADDRESS = '--host 127.0.0.1 --port $PORT';

it.each([
  [{ dev: 'vite', start: 'node build' }, `npm run dev -- ${ADDRESS}`, undefined],
  [
    { dev: 'prisma generate && NODE_ENV=dev vite dev --open' },
    `npm run dev -- ${ADDRESS}`,
    undefined,
  ],
  [{ dev: 'vite --host' }, 'npm run dev -- --port $PORT', undefined],
  [{ dev: 'next dev --turbopack' }, 'npm run dev -- --hostname 127.0.0.1 --port $PORT', undefined],
  [{ dev: 'next dev -p 4000' }, 'npm run dev', 4000],
  [{ start: 'ng serve' }, `npm run start -- ${ADDRESS}`, undefined],
  [{ dev: 'concurrently "node api.js" "vite"' }, 'npm run dev', 5173],
  [{ dev: 'tsc --watch', start: 'node dist/server.js' }, 'npm run start', undefined],
  [{ dev: 'tsc -p . && node dist/server.js' }, 'npm run dev', undefined],
  [{ start: 'PORT=8081 node server.js' }, 'npm run start', 8081],
])('serves the scripts %j with %s', async (named, command, port) => {
  const found = await detect({ 'package.json': scripts(named) });
  expect(found.command).toBe(command);
  expect(found.port).toBe(port);
});

it("takes a package's migration script", async () => {
  const found = await detect({
    'package.json': scripts({ dev: 'next dev', 'db:migrate': 'drizzle-kit migrate' }),
  });
  expect(found.migrate).toBe('npm run db:migrate');
});

it("prefers Django's server to a script for its assets and to a production server", async () => {
  const found = await detect({
    'manage.py': 'import django',
    'package.json': scripts({ dev: 'vite' }),
    Procfile: 'web: gunicorn',
  });
  expect(found.command).toBe('python manage.py runserver --noreload 127.0.0.1:$PORT');
});

it("names a FastAPI application's module and variable", async () => {
  const found = await detect({
    'app/main.py': 'from fastapi import FastAPI\napi = FastAPI(title="x")\n',
  });
  expect(found.command).toBe(`python -m uvicorn app.main:api ${ADDRESS}`);
});

it("takes a Procfile's web and release lines", async () => {
  const found = await detect({
    Procfile: 'release: ./migrate\r\nworker: ./work\r\nweb: ./serve $PORT\r\n',
  });
  expect(found).toMatchObject({ command: './serve $PORT', migrate: './migrate', directory: '' });
});

it('finds the only application below the top', async () => {
  const files = {
    'apps/web/package.json': scripts({ dev: 'vite' }),
    'examples/a/package.json': scripts({ dev: 'vite' }),
  };
  expect((await detect(files)).directory).toBe('apps/web');
});

it("chooses among several applications only by the task's directory", async () => {
  const files = {
    'a/package.json': scripts({ dev: 'vite' }),
    'b/package.json': scripts({ dev: 'vite' }),
  };
  expect((await detect(files, 'b')).directory).toBe('b');
  await expect(detect(files)).rejects.toThrow('found several applications');
});

it.each(['{', 'null', scripts({ test: 'node --test', dev: 1 })])(
  'says how to set the command for the package.json %s',
  async (text) => {
    await expect(detect({ 'package.json': text })).rejects.toMatchObject({
      problem: { next: expect.stringContaining('preview:') },
    });
  },
);

const FASTAPI = 'from fastapi import FastAPI\napp = FastAPI()\n';
const monorepo = {
  'package.json': scripts({ dev: 'turbo dev' }),
  'apps/api/package.json': JSON.stringify({
    name: 'api',
    scripts: { dev: 'tsx watch src/index.ts', build: 'esbuild' },
    dependencies: { hono: '4', mail: 'workspace:*', source: 'workspace:*' },
  }),
  'apps/site/package.json': scripts({ dev: 'next dev -p 3001' }),
  'apps/web/package.json': scripts({ dev: 'vite' }),
  'packages/mail/package.json': JSON.stringify({
    name: 'mail',
    main: 'dist/index.js',
    scripts: { dev: 'email dev --port 3002', build: 'tsc' },
    dependencies: { roles: 'workspace:*' },
  }),
  'packages/roles/package.json': JSON.stringify({
    name: 'roles',
    exports: { '.': './dist/a.js' },
    scripts: { build: 'tsc' },
  }),
  'packages/source/package.json': JSON.stringify({
    name: 'source',
    main: 'index.ts',
    scripts: { build: 'tsc' },
  }),
  'packages/source/index.ts': '',
  'packages/tool/package.json': JSON.stringify({
    bin: 'a.js',
    scripts: { dev: 'node a.js' },
    dependencies: { express: '5' },
  }),
};

it("starts a monorepo's front end and API, and neither its site nor its tools", async () => {
  expect(await directories(monorepo, ['apps/api/src/index.ts'])).toEqual(['apps/web', 'apps/api']);
});

it('shows the front end that the change touches', async () => {
  expect(await directories(monorepo, ['apps/site/app/page.tsx'])).toEqual([
    'apps/site',
    'apps/api',
  ]);
});

it('builds the imported packages that have no entry point yet, dependencies first', async () => {
  const builds = await workspaceBuilds(tree(monorepo), ['apps/web', 'apps/api']);
  expect(builds.map(({ directory }) => directory)).toEqual(['packages/roles', 'packages/mail']);
});

it.each([
  ['bun run --filter frontend dev', ['frontend', 'backend']],
  ['npm run dev -w frontend', ['frontend', 'backend']],
  ['concurrently "npm run api" "npm run web"', ['']],
  ['npm run dev -w frontend & ./api', ['']],
])('with the top script %s, starts %j', async (dev, expected) => {
  const files = {
    'package.json': scripts({ dev }),
    'backend/pyproject.toml': '',
    'backend/app/main.py': FASTAPI,
    'frontend/package.json': scripts({ dev: 'vite' }),
  };
  expect(await directories(files)).toEqual(expected);
});

it.each([
  [{}, ['', 'ui']],
  [{ 'ui/index.html': '' }, ['ui', '']],
])("serves Django's page unless Vite has its own: %j", async (page, expected) => {
  expect(
    await directories({
      'manage.py': 'import django',
      'ui/package.json': scripts({ dev: 'vite' }),
      ...page,
    }),
  ).toEqual(expected);
});

it("reads the usual port from Vite's configuration", async () => {
  const config =
    'export default { preview: { port: 1 }, server: { hmr: { port: 24678 }, port: 3000 } }';
  expect(
    (await detect({ 'package.json': scripts({ dev: 'vite' }), 'vite.config.ts': config }))
      .usualPort,
  ).toBe(3000);
});
