import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript-classic';
import { describe, expect, it } from 'vitest';
import { findUnstableUses } from '../../../../src/features/fleet/engine/testing/handler-scan.ts';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';
import { collectWarnings, lineOf } from './warnings.ts';

const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const found = (source) => findUnstableUses(source).map(({ name }) => name);
const waiting = (body) => `async (data, ctx) => {\n${body}\nawait ctx.sleep(1)\n}`;

describe("the scan of a handler's source for nondeterministic code", () => {
  it.each([
    ['const id = crypto.randomUUID();', 'randomUUID()'],
    ['const id = (0, node_crypto_1.randomUUID)();', 'randomUUID()'],
    ['const at = new Date();', 'new Date()'],
    ['const at = new Date;', 'new Date()'],
    ['const at = new Date(Date.now() + 1);', 'Date.now()'],
    ['const at = globalThis.performance.now();', 'performance.now()'],
    ['const at = process.hrtime.bigint();', 'process.hrtime'],
    ['const label = `a${`b${Math.random()}`}`;', 'Math.random()'],
    ['await ctx.step(`pay ${Date.now()}`, () => pay());', 'Date.now()'],
    ['await ctx.step("pay", () => pay(), { timeoutMs: Math.random() });', 'Math.random()'],
    [
      'await Promise.race([ctx.step("a", a), new Promise((resolve) => setTimeout(resolve, 5))]);',
      'setTimeout()',
    ],
    ['await timers.setTimeout(5);', 'setTimeout()'],
    ['const ids = data.map(function (item) { return randomUUID(); });', 'randomUUID()'],
    ['const wait = (ms) => new Promise((r) => setTimeout(r, ms)); await wait(5);', 'setTimeout()'],
    ['function stamp() { return Date.now(); } const at = stamp();', 'Date.now()'],
    ['const at = (async () => Date.now())();', 'Date.now()'],
    [
      'await limit(async () => { const id = randomUUID(); await ctx.step("a", () => a(id)); });',
      'randomUUID()',
    ],
    [
      'if (data) { for await (const one of data) { try {} catch (error) { Date.now(); } } }',
      'Date.now()',
    ],
    ['const run = () => pay()\nconst at = Date.now()', 'Date.now()'],
    ['const pick = data ? () => 1 : Math.random();', 'Math.random()'],
  ])('finds %s', (body, name) => {
    expect(found(waiting(body))).toEqual([name]);
  });

  it.each([
    'await ctx.step("a", () => Date.now());',
    'await ctx.step("a", Date.now);',
    'await ctx.step("a", async function () { return [1].map(() => Math.random()); });',
    'await ctx.step("a", () =>\n  data ? new\n Date() :\n await\n  randomUUID());',
    'const pay = () => charge(Date.now()); await ctx.step("pay", pay);',
    'function id() { return randomUUID(); } await ctx.step("a", () => id());',
    'ctx.onAbort("undo", () => undo(Date.now())); ctx.onExit(() => log(Date.now()));',
    'const text = "Date.now()" + `Math.random()` + /setTimeout(x)/; // Date.now()\n/* new Date() */',
    'const at = new Date(ctx.now), day = Date.parse(data), is = at instanceof Date, n = ctx.random();',
    'const tools = { a: tool({ execute: async () => Date.now() }), b: { async execute(_, ctx) { return ctx.user + Date.now(); } } };',
    'class Entry { at = Date.now(); }',
    'socket.setTimeout(5); const clock = { setTimeout(ms) {} };',
    'await ctx.busy(new Promise((resolve) => setTimeout(resolve, 5)));',
  ])('accepts %s', (body) => {
    expect(found(waiting(body))).toEqual([]);
  });

  it.each([
    ['() => Date.now()', false],
    ['data => Date.now()', false],
    ['(data, ctx) => ctx.emit(Seen, Date.now())', false],
    ['({ a, b }, { emit, state: step }) => emit(Seen, Date.now())', false],
    ['(data, ctx) => { const { emit } = ctx; emit(Seen, job.step(Date.now())); }', false],
    ['({ a, b }, { step: run }) => run("a", bind(Date.now()))', true],
    ['async function handle(data, c) { const { call } = c; return call(Job, Date.now()); }', true],
    ['async handle(data, ctx) { return helper(ctx, Date.now()); }', true],
    ['(data, { emit, ...rest }) => rest.flag(Date.now())', true],
  ])('tells whether %s can be replayed', (source, isReplayed) => {
    expect(found(source)).toEqual(isReplayed ? ['Date.now()'] : []);
  });

  it('does not throw on source text that is cut off at any position', () => {
    const source = waiting(
      'class A { b(c) { return `${Date.now()}`; } } [1].map((x) => (x ? { y: () => 1 } : new Date()));',
    );
    for (let end = 0; end < source.length; end++) {
      expect(found(source.slice(0, end))).toBeInstanceOf(Array);
    }
  });
});

describe('opening a flow whose handler has nondeterministic code', () => {
  it('warns once with the file and line, but still runs the handler', async () => {
    const warnings = collectWarnings();
    const { open } = flowHome();
    async function handler(_, ctx) {
      const id: string = crypto.randomUUID(); // line A
      // skein-ignore: only for the log
      const started = Date.now();
      await ctx.sleep(1);
      return id.length + Math.sign(Date.now() - started + 1); // skein-ignore
    }
    const next = (_, ctx) =>
      ctx.step('a', () => Math.min(37, Date.now()), { timeoutMs: Date.now() }); // line B
    const canary = { version: '2', handler: next };
    const agents = [agent('work', { offers: [Job] }, handler, { canary })];
    await (await open({ agents })).close();
    expect(await (await open({ agents })).call(Job, null)).toBe(37);
    expect(warnings()).toEqual([
      expect.stringContaining(
        `${lineOf(import.meta, 'A')}: agent work uses randomUUID() outside a step`,
      ),
      expect.stringContaining(
        `${lineOf(import.meta, 'B')}: agent work uses Date.now() outside a step`,
      ),
    ]);
  });

  it('does not warn of an at-most-once handler', async () => {
    const warnings = collectWarnings();
    const once = agent('work', { offers: [Job], atMostOnce: true }, (_, ctx) =>
      ctx.sleep(Math.random()),
    );
    await flowHome().open({ agents: [once] });
    expect(warnings()).toEqual([]);
  });

  it(
    'reports the original line through a source map, and honours a suppression comment that the compiler removed',
    { timeout: 60_000 },
    async ({ annotate }) => {
      await annotate('starts a process');
      const { home } = flowHome();
      const skein = fileURLToPath(new URL('../../../../src/entry/index.ts', import.meta.url));
      const protocol = fileURLToPath(
        new URL('../../../../src/core/protocol/index.ts', import.meta.url),
      );
      writeFileSync(
        join(home, 'main.ts'),
        `import { agent, fleet } from ${JSON.stringify(skein)};
      import { defineContract, Type } from ${JSON.stringify(protocol)};
      interface Removed {
        by: 'the compiler';
      }
      process.on('warning', ({ name, message }) => name === 'SkeinWarning' && console.log(message));
      const work = agent('work', { offers: [defineContract('job', Type.Null())] }, async (_, ctx) => {
        await ctx.sleep(Date.now()); // skein-ignore
        await ctx.sleep(Math.random());
      });
      await (await fleet({ name: 'test', agents: [work] }).open({ home: 'state' })).close();`,
      );
      const compilerOptions = {
        target: 99,
        module: 99,
        inlineSourceMap: true,
        removeComments: true,
      };
      const { outputText } = ts.transpileModule(readFileSync(join(home, 'main.ts'), 'utf8'), {
        fileName: 'main.ts',
        compilerOptions,
      });
      writeFileSync(join(home, 'main.mjs'), outputText);
      const output = execFileSync(process.execPath, ['--enable-source-maps', 'main.mjs'], {
        cwd: home,
        encoding: 'utf8',
        stdio: 'pipe',
      });
      expect(output.trim().split('\n')).toEqual([
        expect.stringContaining('/main.ts:9: agent work uses Math.random()'),
      ]);
    },
  );
});
