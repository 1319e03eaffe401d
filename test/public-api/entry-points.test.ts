import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import * as skein from '../../src/entry/index.ts';
import { temporaryDirectory } from '../support/temporary.ts';

/**
 * The most modules that each entry point may load, ours and those of dependencies, and the features
 * among them.
 */
const LIMITS = {
  'skein/fleet': [380, 20, ['fleet', 'memory']],
  'skein/memory': [550, 10, ['memory']],
  'skein/mesh': [270, 20, ['fleet']],
  'skein/runs': [230, 10, ['runs']],
  'skein/testing': [470, 20, ['fleet']],
  skein: [795, 20, ['fleet', 'memory', 'models', 'runs', 'simulate']],
} as const;

const PROGRAM = `import { registerHooks } from 'node:module';
const urls = [];
registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) });
const { defineContract, Type } = await import(process.argv[1]);
const loaded = urls.filter((url) => url.startsWith('file:'));
const Count = defineContract('count', Type.Integer());
console.log(JSON.stringify({ loaded, checks: [Count.check(1), Count.check('1')] }));`;

it.for(Object.entries(LIMITS))(
  '%s loads only what it needs, and its contracts validate',
  async ([name, limits], { annotate }) => {
    await annotate('imports the source in a new process');
    const args = ['--conditions=skein-source', '--input-type=module', '-e', PROGRAM, name];
    const { loaded, checks } = JSON.parse(
      execFileSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' }),
    );
    const source = new URL('../../src/', import.meta.url).href;
    const own = loaded
      .filter((url) => url.startsWith(source))
      .map((url) => url.slice(source.length));
    const [ownMax, dependenciesMax, features] = limits;
    expect(own).toContain('entry/contracts-and-errors.ts');
    expect(own.length).toBeLessThanOrEqual(ownMax);
    expect(loaded.length - own.length).toBeLessThanOrEqual(dependenciesMax);
    expect(features).toEqual(
      expect.arrayContaining(own.flatMap((path) => /^features\/(\w+)/.exec(path)?.[1] ?? [])),
    );
    if (name === 'skein/fleet') {
      expect(own.filter((path) => path.startsWith('operations/'))).toEqual([]);
    }
    expect(checks).toEqual([true, false]);
  },
);

it('the root exports every name of every entry point, as the same value', async () => {
  for (const name of ['fleet', 'client', 'memory', 'mesh', 'runs', 'testing']) {
    const entries = Object.entries(await import(`../../src/entry/${name}.ts`));
    expect(entries.filter(([key, value]) => Reflect.get(skein, key) !== value)).toEqual([]);
  }
});

it('starts threads in a program that Node evaluates as a module', async ({ annotate }) => {
  await annotate('opens a fleet, whose store commits in a thread, in a new process');
  const program = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
const Ready = defineContract('ready', Type.Null(), { result: Type.Boolean() });
const desk = fleet({ name: 'desk', agents: [agent('clerk', { offers: [Ready] }, () => true)] });
const app = await desk.open({ home: ${JSON.stringify(temporaryDirectory('evaluated'))} });
console.log(await app.call(Ready, null));
await app.close();`;
  const args = ['--conditions', 'skein-source', '--input-type=module', '-e', program];
  expect(execFileSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' })).toBe(
    'true\n',
  );
});
