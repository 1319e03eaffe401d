/** The bundle in `dist/`, compared with its source. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';
import { loadedFiles } from '../../tools/bench/loaded-files.ts';
import { publicEntries } from '../../tools/build/entries.ts';
import { COMPILED, environment } from '../features/runs/process.ts';
import { HAS_FULL_SANDBOX, repository } from '../features/runs/repositories.ts';
import { BIN } from '../support/cli.ts';

const evaluate = (program, ...flags) =>
  execFileSync(process.execPath, [...flags, '--input-type=module', '-e', program], {
    encoding: 'utf8',
  }).trim();

it('contains each module once', () => {
  const sources = globSync('dist/**/*.js.map').flatMap((map) =>
    JSON.parse(readFileSync(map, 'utf8')).sources.map((source) => join(dirname(map), source)),
  );
  expect(sources).toContain('src/core/kernel/errors.ts');
  expect(new Set(sources).size).toBe(sources.length);
});

it('exports the same names as the source from every entry point', async ({ annotate }) => {
  await annotate('loads every entry point twice');
  const entries = publicEntries().filter((entry) => !entry.endsWith('/bin'));
  const bundled = evaluate(`for (const entry of ${JSON.stringify(entries)})
    console.log(Object.keys(await import('./dist/' + entry + '.js')).join());`);
  const modules = await Promise.all(entries.map((entry) => import(`../../src/${entry}.ts`)));
  expect(bundled.split('\n')).toEqual(modules.map((module) => Object.keys(module).join()));
});

it.for(['skein', 'skein/fleet', 'skein/memory', 'skein/mesh', 'skein/runs', 'skein/testing'])(
  'validates a contract after importing only %s',
  (name) => {
    const program = `import { defineContract, Type } from '${name}'; console.log(defineContract('count', Type.Integer()).check('1'));`;
    expect(evaluate(program)).toBe('false');
  },
);

it('validates a format that the application has registered with TypeBox', () => {
  const program = `import Format from 'typebox/format';
    import { defineContract, Type } from 'skein/fleet';
    Format.Set('short', (text) => text.length < 2);
    const Code = defineContract('code', Type.String({ format: 'short' }));
    console.log(Code.check('a'), Code.check('ab'));`;
  expect(evaluate(program)).toBe('true false');
});

it('names the same source line as the source does, with --enable-source-maps', async ({
  annotate,
}) => {
  await annotate('imports the source in a new process');
  const program = `import { agent } from 'skein/fleet';
    try { agent(''); } catch ({ stack }) { console.log(/src\\/[^:]+:\\d+/.exec(stack)[0]); }`;
  expect(evaluate(program, '--enable-source-maps')).toBe(
    evaluate(program, '--conditions=skein-source'),
  );
});

it(
  'loads at most 100 files for each common command',
  { timeout: 180_000 },
  async ({ annotate }) => {
    await annotate('runs a task and a check');
    const top = repository('loaded-files', { 'a.txt': 'a\n' });
    writeFileSync(join(top, 'b.txt'), 'b\n');
    const run = ['run', '-m', 'Edit', '--agent', 'echo b > a.txt', '--check', 'true'];
    // The sandbox of macOS is another package, with files of its own.
    const flags = HAS_FULL_SANDBOX && process.platform !== 'darwin' ? [] : ['--no-sandbox'];
    const env = {
      ...environment(top),
      ...COMPILED,
      ...(process.platform === 'darwin' && { SKEIN_SANDBOX_BACKEND: 'none' }),
    };
    for (const args of [
      [...run, ...flags],
      ['check', '--check', 'true', ...flags],
      ['status'],
      ['verify'],
    ]) {
      expect(loadedFiles([BIN, ...args], top, env).length, args[0]).toBeLessThanOrEqual(100);
    }
  },
);

it.for(['skein/client', 'skein/member', 'skein/decide'])(
  'lets an application bundle %s for a browser',
  (name) => {
    const stdin = { contents: `export * from '${name}';`, resolveDir: import.meta.dirname };
    expect(() =>
      buildSync({ stdin, bundle: true, write: false, platform: 'browser', format: 'esm' }),
    ).not.toThrow();
  },
);
