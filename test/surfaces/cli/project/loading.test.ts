import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { documentOf, up } from '../../../features/fleet/running-fleets.ts';
import { scratchProject } from '../../../manual/examples.ts';

const fleetOf = (head: string, answer: string) => `${head}
import { agent, defineContract, fleet, Type, AgentContext } from 'skein/fleet';
const Ask = defineContract('ask', Type.Object({}));
const answering = agent('a', { offers: [Ask] }, async (_, ctx: AgentContext) => (${answer}));
export default fleet({ name: 'app', agents: [answering] });
`;
const ask = async (project) => (await documentOf(project, 'skein send ask --wait')).result;

const SYNTAX = {
  'tsconfig.json': '\uFEFF{ // the project\r\n "extends": ["@acme/config", "./config/paths"], }',
  'config/paths.json':
    '{ "compilerOptions": { "baseUrl": "../src", "paths": { "@/*": ["none/*", "*"], "@/deep/*": ["lib/*"] } } }',
  'node_modules/@acme/config/tsconfig.json':
    '{ "compilerOptions": { "experimentalDecorators": true, "jsxImportSource": "html" } }',
  'node_modules/html/jsx-runtime.js':
    'exports.jsx = (tag, { children }) => `<${tag}>${children}</${tag}>`;',
  'node_modules/computed/index.js': "module.exports = Object.fromEntries([['hidden', 'found']]);",
  'node_modules/computed/part.js':
    '#!/usr/bin/env node\nexports.part = Number(__filename in require.cache);',
  'node_modules/typed/package.json': '{ "exports": "./index.ts" }',
  'node_modules/typed/index.ts': "export * from './inner';",
  'node_modules/typed/inner.ts': 'export const installed: number = 2;',
  'src/lib/index.ts':
    "export { Shape, area } from './shapes.js';\nimport { Id } from './shapes';\nexport { Id };",
  'src/lib/shapes.ts':
    'export interface Shape { side: number }\ntype Id = string;\nexport { Id };\nexport const area = ({ side }: Shape) => side ** 2;',
  'src/declared.d.ts': 'export default interface Declared {}',
  'src/syntax.ts': `export enum Colour { Red, Green }
export namespace Units { export const inch = 25.4; }
export class Account { constructor(private cents: number) {} balance() { return this.cents; } }
export function fail(): never {
  throw new Error('here');
}`,
  'src/decorated.ts': `const twice = (_: object, __: string, it: PropertyDescriptor) => { const { value } = it; it.value = () => 2 * value(); };
export class Service { @twice static size() { return 4; } }`,
  'src/disposed.ts': `export const log: string[] = [];
{ using one = { [Symbol.dispose]: () => log.push('disposed') }; }`,
  'src/view.tsx': 'export const view = (text: string) => <b>{text}</b>;',
  'src/plain.jsx': 'export default <i>jsx</i>;',
  'src/data.json': '{ "version": 3 }',
  'src/old/package.json': '{ "type": "commonjs" }',
  'src/old/assigned.cts':
    "import helper = require('./helper');\nexport = { viaRequire: helper.size };",
  'src/old/helper.ts':
    "const { Colour } = require('@/syntax');\nmodule.exports = { size: Colour.Green as number };",
  'src/old/mixed.ts':
    "import { basename } from 'node:path';\nexport const place = basename(__dirname) + require('../data.json').version;",
  // Evaluating this module for its type would reach `first` before it is initialised.
  'src/first.ts':
    "import { second } from './second';\nexport const first = second;\nexport type First = number;",
  'src/second.ts': "import { First } from './first';\nexport const second: First = 2;",
  'fleet.ts': fleetOf(
    `import { Shape, Id, area } from '@/lib';
import { area as again } from '@/deep/shapes';
import Declared from './src/declared';
import { Handler } from 'only-types';
import { Colour, Units, Account, fail } from 'syntax';
import { Service } from './src/decorated';
import { log } from './src/disposed';
import { view } from './src/view.js';
import plain from './src/plain';
import data, { version } from './src/data.json';
import { viaRequire } from './src/old/assigned.cjs';
import { place } from './src/old/mixed';
import { hidden } from 'computed';
import { part } from 'computed/part';
import { installed } from 'typed';
import { second } from './src/second';
const square: Shape & Declared & Partial<Handler<Id>> = { side: 3 };
const frame = () => { try { fail(); } catch (error) { return error.stack.split('\\n')[1]; } };`,
    `{ area: area(square), same: area === again, colour: Colour[1], inch: Units.inch, balance: new Account(5).balance(),
  size: Service.size(), log, view: view('x'), plain, versions: [data.version, version], viaRequire, place, hidden, part, installed, second,
  lazy: (await import('@/syntax')).Colour.Red, frame: frame() }`,
  ),
};

test('skein up loads path aliases, TypeScript-only syntax, JSX, unmarked types, JSON and CommonJS, with correct stack frames', async () => {
  const project = scratchProject({ files: SYNTAX });
  const running = await up(project, '--watch');
  const expected = {
    area: 9,
    same: true,
    colour: 'Green',
    inch: 25.4,
    balance: 5,
    size: 8,
    log: ['disposed'],
    view: '<b>x</b>',
    plain: '<i>jsx</i>',
    versions: [3, 3],
    viaRequire: 1,
    place: 'old3',
    hidden: 'found',
    part: 1,
    installed: 2,
    second: 2,
    lazy: 0,
    frame: expect.stringMatching(/at fail \(.*src\/syntax\.ts:5:9\)/),
  };
  expect(await ask(project)).toEqual(expected);
  project.write({
    'src/syntax.ts': `\n${SYNTAX['src/syntax.ts'].replace('Red, Green', 'Red, Blue, Green')}`,
    'src/data.json': '{ "version": 4 }',
  });
  await running.waitFor(/"reloaded"/);
  const frame = expect.stringContaining('syntax.ts:6:9');
  expect(await ask(project)).toEqual({
    ...expected,
    colour: 'Blue',
    viaRequire: 2,
    versions: [4, 4],
    place: 'old4',
    frame,
  });
  expect(await running.stop()).toMatchObject({ code: 0, stderr: '' });
});

test("a fleet file that needs only Node's type stripping keeps its source text and imports, and loads no TypeScript compiler", async () => {
  const head = `import { createRequire } from 'node:module';
import { Registered } from './registered.ts';
const handler = (one: Registered): number  =>  1; // a canary's id hashes this text
const compilers = Object.keys(createRequire(import.meta.url).cache).filter((path) => path.includes('typescript-classic'));`;
  const project = scratchProject({
    files: {
      'tsconfig.json': '{ "extends": "not-installed" }',
      'registered.ts': 'export class Registered {}\nglobalThis.isRegistered = true;',
      'fleet.ts': fleetOf(head, '[String(handler), globalThis.isRegistered, compilers]'),
    },
  });
  const running = await up(project);
  expect(await ask(project)).toEqual(['(one            )          =>  1', true, []]);
  expect(await running.stop()).toMatchObject({ code: 0, stderr: '' });
});

test('an import or a syntax error that cannot be resolved names its cause', async () => {
  const project = scratchProject({
    files: {
      'tsconfig.json': '{ "compilerOptions": { "paths": { "@/*": ["./src/*"] } } }',
      'alias.ts': "import '@/nothing';",
      'unknown.ts': "import '~/lib';",
      'syntax.tsx': 'export const a = 1;\nexport const b = <p>;',
      'typo.ts': "import { valeu } from './value';\nconsole.log(valeu);",
      'value.ts': 'export const value = 1;',
      'broken/tsconfig.json': '{ "compilerOptions": ',
      'broken/fleet.ts': "import '@/lib';",
    },
  });
  for (const [file, expected] of [
    [
      'alias.ts',
      /imports '@\/nothing', which .*tsconfig.json maps to .*src\/nothing: there is no such file/,
    ],
    ['unknown.ts', /add the alias to \\"paths/],
    ['syntax.tsx', /syntax.tsx:2:\d+/],
    ['typo.ts', /does not provide an export named 'valeu'/],
    ['broken/fleet.ts', /broken\/tsconfig.json cannot be read.*correct the tsconfig/],
  ]) {
    expect(JSON.stringify(await documentOf(project, `skein up ${file}`, 2))).toMatch(expected);
  }
});

test('--watch reloads a linked package and .env, which the real environment overrides', async () => {
  const project = scratchProject({
    env: { REAL: 'real' },
    files: {
      '.env':
        '\uFEFFREAL=file\r\nnot a line\r\nexport KEY = "a\\nb # c" # comment\r\nGONE=here\r\n',
      'packages/tools/package.json': '{ "name": "@acme/tools", "exports": "./index.js" }',
      'packages/tools/index.ts': "export { tool } from './tool';",
      'packages/tools/tool.ts': "export const tool: string = 'old';",
      'fleet.ts': fleetOf(
        "import { tool } from '@acme/tools';\nconst { REAL, KEY, GONE } = process.env;",
        '{ tool, REAL, KEY, GONE }',
      ),
    },
  });
  mkdirSync(join(project.directory, 'node_modules/@acme'), { recursive: true });
  symlinkSync('../../packages/tools', join(project.directory, 'node_modules/@acme/tools'));
  const running = await up(project, '--watch');
  expect(await ask(project)).toEqual({ tool: 'old', REAL: 'real', KEY: 'a\nb # c', GONE: 'here' });
  project.write({ 'packages/tools/tool.ts': "export const tool: string = 'new';" });
  await running.waitFor(/"reloaded"/);
  expect(await ask(project)).toMatchObject({ tool: 'new' });
  project.write({ '.env': 'KEY=changed' });
  await running.waitFor(/"reloaded"[^]*"reloaded"/);
  expect(await ask(project)).toEqual({ tool: 'new', REAL: 'real', KEY: 'changed' });
  expect((await running.stop()).stderr).toMatch(/line 2 of .*\.env is ignored/);
});

test("--env-file replaces .env, and a soak never gets the address of the user's cluster from one", async () => {
  const project = scratchProject({
    files: {
      '.env': 'A=default\nC=default\nSKEIN_STORE=not-a-url',
      'one.env': 'A=one\nB=one',
      'two.env': 'B=two',
      'fleet.ts':
        'const { A, B, C, SKEIN_STORE } = process.env;\nthrow new Error(`saw ${[A, B, C, SKEIN_STORE]}.`);',
    },
  });
  const refusal = async (command, exit = 2) => (await documentOf(project, command, exit)).what;
  expect(await refusal('skein up --env-file one.env --env-file two.env')).toContain(
    'saw one,two,,.',
  );
  expect(await refusal('SKEIN_ENV_FILE= skein contracts asyncapi fleet.ts')).toContain('saw ,,,.');
  expect(await refusal('skein soak')).toContain('saw default,,default,.');
  expect(await refusal('SKEIN_ENV_FILE=none.env skein up', 4)).toMatch(/none.env cannot be read/);
});

test.each([
  [
    'installed',
    { 'node_modules/server-only/index.js': "throw new Error('only for a Server Component');" },
  ],
  ['left to Next.js', {}],
])('a project that imports server-only loads with that package %s', async (_, installed) => {
  const project = scratchProject({
    files: {
      ...installed,
      'node_modules/auth/index.js': "require('server-only');\nexports.user = 'ada';",
      'fleet.ts': fleetOf("import 'server-only';\nimport { user } from 'auth';", 'user'),
    },
  });
  const running = await up(project);
  expect(await ask(project)).toBe('ada');
  await running.stop();
  await documentOf(project, 'skein up --check');
});
