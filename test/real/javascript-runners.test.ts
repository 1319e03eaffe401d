/**
 * The events of the last two major versions of each JavaScript runner, which `.ci/run full runs`
 * installs.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { testedNothing } from '../../src/features/runs/checks/io/verdicts.ts';
import { findRegressions } from '../../src/features/runs/verdict/core/landing-rule.ts';
import { COMPLETE, hookedProject } from '../features/runs/checks/hooked-project.ts';
import { matrix } from '../seeds.ts';

const TOOLS = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skein-ci');
const VERSIONS = `${TOOLS}-runner-versions`;
const FAIL = "() => { throw new Error('no'); }";
const SUITE = `describe('s', () => { it('a', () => {}); it('b', ${FAIL}); it.skip('c', () => {}); it('d', () => {}); });`;
const FLAKY = "let n = 0; it('retried', () => { if (n++ === 0) throw new Error('once'); });";
const EARLY = { mayStopEarly: true };
const UNLOADABLE = 'test/z.test.js: its tests did not compile or load';

describe.skipIf(!existsSync(join(VERSIONS, 'ready')))(
  'runner events (needs the test runners)',
  { timeout: 300_000 },
  () => {
    describe.each(matrix(['latest', 'previous']))('of the %s version', (version) => {
      const project = (files) =>
        hookedProject(
          { 'test/a.test.js': SUITE, ...files },
          { modules: join(VERSIONS, version, 'node_modules') },
        );
      const expectSameAsText = async (at, command) => {
        const verdict = await at.check(command);
        expect(verdict.tests).toEqual(at.fromText().tests);
        expect(verdict).toMatchObject({
          counts: at.fromText().counts,
          findings: [],
          report: COMPLETE,
        });
        expect(Object.values(verdict.files)).toContain('test/a.test.js');
      };

      it('come from Jest', async () => {
        const at = project({
          'test/b.test.js': `jest.retryTimes(1); ${FLAKY} it.todo('later'); it.failing('expected', ${FAIL});`,
        });
        await expectSameAsText(at, 'jest -i --verbose');
        expect((await at.check('jest -i --bail', EARLY)).report.gaps).toHaveLength(1);
        await expectSameAsText(at, 'jest -i --verbose --bail');
        const jest = {
          reporters: ['./own.js'],
          collectCoverageFrom: ['own.js'],
          coverageThreshold: { global: { lines: 90 } },
        };
        at.write({
          'package.json': JSON.stringify({ jest }),
          'own.js': "module.exports = class { onRunComplete() { console.log('own reporter'); } };",
          'test/b.test.js': `it('e', () => {}); afterAll(${FAIL});`,
          'test/z.test.js': '(',
        });
        const verdict = await at.check('jest -i --coverage');
        expect(verdict.tail).toContain('own reporter');
        expect(verdict.findings).toEqual([
          expect.stringMatching(/b.test.js: .*no$/),
          expect.stringContaining('threshold'),
          UNLOADABLE,
        ]);
      });

      it('come from Vitest', async () => {
        const at = project({
          'vitest.config.mjs':
            "export default { test: { globals: true, projects: [{ extends: true, test: { name: 'unit' } }] } };",
        });
        await expectSameAsText(at, 'vitest run --reporter=verbose');
        await expectSameAsText(at, 'vitest run --reporter=verbose --bail=1');
        expect((await at.check('vitest run --bail=1', EARLY)).report.unreached).toEqual([
          'unit  test/a.test.js > s > d',
        ]);
        at.write({
          'vitest.config.mjs':
            "export default { test: { globals: true, retry: 1, reporters: ['tap'] } };",
          'test/a.test.js': `${FLAKY} it('late', () => { Promise.reject(new Error('lost')); }); describe('h', () => { beforeAll(${FAIL}); it('e', () => {}); });`,
          'test/z.test.js': '(',
        });
        expect(await at.check('vitest run')).toMatchObject({
          counts: { passed: 2, failed: 0, skipped: 0 },
          findings: [
            'error outside a test in test/a.test.js: no',
            'error outside a test: lost',
            UNLOADABLE,
          ],
          report: { unreached: ['test/a.test.js > h > e'], gaps: [] },
        });
      });

      it('come from Mocha', async () => {
        const at = project({ 'test/b.test.js': FLAKY });
        for (const flags of [
          '--retries 1',
          '--bail',
          '--parallel -j 2 --bail',
          '--no-warnings -g "s a"',
        ]) {
          await expectSameAsText(at, `mocha ${flags}`);
        }
        expect((await at.check('mocha --retries 1 --bail -R dot', EARLY)).report.unreached).toEqual(
          ['s > d'],
        );
        at.write({
          'test/z.test.js': `describe.only('h', () => { before(${FAIL}); it('e', () => {}); });`,
        });
        expect((await at.check('mocha')).report.unreached).toEqual(['h > e']);
        at.write({ 'test/z.test.js': "it('exits', () => process.exit(0));" });
        expect((await at.check('mocha')).report.gaps).toHaveLength(1);
        at.write({ 'test/z.test.js': '(' });
        expect((await at.check('mocha')).findings).toEqual([UNLOADABLE]);
      });

      it.for(['jest --passWithNoTests none', 'vitest run --passWithNoTests none', 'mocha -g none'])(
        'show that `%s` runs no test',
        async (command) => {
          expect(testedNothing(await project({}).check(command))).toBe(true);
        },
      );

      it('give the reason for which Vitest skips a test', async () => {
        const at = project({ 'test/a.test.js': "it('a', ({ skip }) => skip('no PAY_KEY'));" });
        expect((await at.check('vitest run --globals')).skips).toEqual({
          reasons: ['no PAY_KEY'],
          variables: ['PAY_KEY'],
        });
      });

      it('come from AVA', async () => {
        const file = (body) => `import test from 'ava'; ${body}`;
        const at = project({
          'package.json': '{"type":"module"}',
          'test/a.test.js': file(
            "test('a', (t) => t.pass()); test.skip('c', () => {}); test.todo('d');",
          ),
          'test/b.test.js': file("test('a', (t) => t.pass());"),
        });
        await expectSameAsText(at, 'ava');
        at.write({ 'test/b.test.js': file("test('b', (t) => t.is(1, 2, 'message'));") });
        const verdict = await at.check('ava');
        expect(verdict.tests['b › b']).toBe('fail');
        expect(
          findRegressions([{ check: 'test', status: 'red', ...at.fromText() }], [verdict], []),
        ).toEqual([]);
        at.write({
          'test/b.test.js': file(
            "test.serial('b', (t) => t.fail()); test.serial('e', (t) => t.pass());",
          ),
        });
        expect((await at.check('ava --fail-fast')).tests['b › e']).toBe('pass');
        at.write({
          'test/b.test.js': file(`test.before(${FAIL}); test('e', (t) => t.pass());`),
          'test/z.test.js': '(',
        });
        expect(await at.check('ava')).toMatchObject({
          findings: [expect.stringContaining('in test/b.test.js'), UNLOADABLE],
          report: { unreached: ['b › e'] },
        });
      });
    });

    it('come from the previous node:test, beside tape', async () => {
      const files = {
        'a.test.js': `const { describe, it } = require('node:test'); ${SUITE}`,
        't.js': "require('tape')('t', (t) => { t.pass('ok'); t.end(); });",
      };
      const at = hookedProject(files, {
        modules: join(VERSIONS, 'latest/node_modules'),
        bin: join(VERSIONS, 'node/node_modules/node/bin'),
      });
      const verdict = await at.check('node -v; tape t.js && node --test');
      expect(verdict.tail).toMatch(/^v22/);
      expect(verdict).toMatchObject({
        counts: { passed: 3, failed: 1, skipped: 1 },
        files: { 's > b': 'a.test.js' },
        findings: [],
      });
    });

    it.each([
      ['make', 'x (in packages/a/test.js)'],
      [`${TOOLS}-managers/bin/pnpm -r test`, 'packages/a > x'],
      ['TURBO_TELEMETRY_DISABLED=1 turbo run test', 'a > x'],
      ['TURBO_TELEMETRY_DISABLED=1 turbo run test --cache=local:rw', 'a > x'],
      ['NX_DAEMON=false nx run-many -t test', 'x (in packages/a/test.js)'],
    ])(
      'are collected from tests started through %s, also on a second run',
      async (command, name) => {
        const files = {
          'package.json':
            '{"name":"root","packageManager":"npm@11.0.0","workspaces":["packages/*"]}',
          'package-lock.json':
            '{"name":"root","lockfileVersion":3,"packages":{"":{"name":"root"}}}',
          '.gitignore': 'node_modules\n.turbo\n.nx\n',
          'turbo.json': '{"tasks":{"test":{}}}',
          'nx.json': '{"targetDefaults":{"test":{"cache":true}}}',
          Makefile: 'test:\n\tnpm test --workspaces\n',
          ...(command.includes('pnpm') && {
            'package.json': '{}',
            'pnpm-workspace.yaml': 'packages: [packages/*]',
          }),
        };
        for (const each of ['a', 'b']) {
          files[`packages/${each}/package.json`] = JSON.stringify({
            name: each,
            scripts: { test: 'mocha -R dot' },
          });
          files[`packages/${each}/test.js`] = "it('x', () => {});";
        }
        const at = hookedProject(files, { modules: join(VERSIONS, 'latest/node_modules') });
        await at.check(command);
        const verdict = await at.check(command);
        expect(verdict, verdict.tail).toMatchObject({
          counts: { passed: 2 },
          files: { [name]: 'packages/a/test.js' },
          report: COMPLETE,
        });
      },
    );

    it.each(['pnpm -r --workspace-concurrency=1 test', 'turbo run test --concurrency=1'])(
      'are collected from the packages after a failing one in `%s`',
      async (test) => {
        const isPnpm = test.startsWith('pnpm');
        const root = isPnpm ? {} : { packageManager: 'npm@11.0.0', workspaces: ['packages/*'] };
        const files = {
          'package.json': JSON.stringify({ name: 'root', scripts: { test }, ...root }),
          'package-lock.json':
            '{"name":"root","lockfileVersion":3,"packages":{"":{"name":"root"}}}',
          'turbo.json': '{"tasks":{"test":{}}}',
          ...(isPnpm && { 'pnpm-workspace.yaml': 'packages: [packages/*]' }),
        };
        for (const each of ['a', 'b']) {
          const scripts = { test: `${isPnpm ? 'pnpm' : 'npm'} run unit`, unit: 'mocha' };
          files[`packages/${each}/package.json`] = JSON.stringify({ name: each, scripts });
          files[`packages/${each}/test.js`] = `it('x', ${FAIL});`;
        }
        const at = hookedProject(files, { modules: join(VERSIONS, 'latest/node_modules') });
        const verdict = await at.check(
          `TURBO_TELEMETRY_DISABLED=1 PATH=$PATH:${TOOLS}-managers/bin npm test`,
        );
        expect(verdict, verdict.tail).toMatchObject({ status: 'red', counts: { failed: 2 } });
      },
    );
  },
);
