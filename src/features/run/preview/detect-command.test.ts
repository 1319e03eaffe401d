import { expect, it } from 'vitest';
import { detectCommand } from './detect-command.ts';

const detect = (files: Record<string, string>, preferred = ['']) =>
  detectCommand({ treeFiles: Object.keys(files), readFile: async (path) => files[path] ?? null }, preferred);
const scripts = (named: object) => JSON.stringify({ scripts: named });
const ADDRESS = '--host 127.0.0.1 --port $PORT';

it.each([
  [{ dev: 'vite', start: 'node build' }, `npm run dev -- ${ADDRESS}`, undefined],
  [{ dev: 'prisma generate && NODE_ENV=dev vite dev --open' }, `npm run dev -- ${ADDRESS}`, undefined],
  [{ dev: 'vite --host' }, 'npm run dev -- --port $PORT', undefined],
  [{ dev: 'next dev --turbopack' }, 'npm run dev -- --hostname 127.0.0.1 --port $PORT', undefined],
  [{ dev: 'next dev -p 4000' }, 'npm run dev', 4000],
  [{ start: 'ng serve' }, `npm run start -- ${ADDRESS}`, undefined],
  [{ dev: 'concurrently "node api.js" "vite"' }, 'npm run dev', 5173],
  [{ dev: 'tsc --watch', start: 'node dist/server.js' }, 'npm run start', undefined],
  [{ dev: 'tsc -p . && node dist/server.js' }, 'npm run dev', undefined],
  [{ start: 'PORT=8081 node server.js' }, 'npm run start', 8081],
])('serves the scripts %j with %s', async (named, command, port) => {
  expect(await detect({ 'package.json': scripts(named) })).toEqual({ command, port, directory: '' });
});

it("takes a package's migration script", async () => {
  const found = await detect({ 'package.json': scripts({ dev: 'next dev', 'db:migrate': 'drizzle-kit migrate' }) });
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
  const found = await detect({ 'app/main.py': 'from fastapi import FastAPI\napi = FastAPI(title="x")\n' });
  expect(found.command).toBe(`python -m uvicorn app.main:api ${ADDRESS}`);
});

it("takes a Procfile's web and release lines", async () => {
  const found = await detect({ Procfile: 'release: ./migrate\r\nworker: ./work\r\nweb: ./serve $PORT\r\n' });
  expect(found).toEqual({ command: './serve $PORT', migrate: './migrate', directory: '' });
});

it('finds the only application below the top', async () => {
  const files = { 'apps/web/package.json': scripts({ dev: 'vite' }), 'examples/a/package.json': scripts({ dev: 'vite' }) };
  expect((await detect(files)).directory).toBe('apps/web');
});

it("chooses among several applications only by the task's directory", async () => {
  const files = { 'a/package.json': scripts({ dev: 'vite' }), 'b/package.json': scripts({ dev: 'vite' }) };
  expect((await detect(files, ['b', ''])).directory).toBe('b');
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
