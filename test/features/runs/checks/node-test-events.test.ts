import { describe, expect, it } from 'vitest';
import { findRegressions } from '../../../../src/features/runs/verdict/core/landing-rule.ts';
import { COMPLETE, hookedProject } from './hooked-project.ts';

const file = (body) =>
  `const { describe, it } = require('node:test'), fail = () => { throw new Error('no'); };\n${body}`;
const PASSES = file("it('x', () => {});");
const FAILS = file("it('x', fail);");
const regressions = (before, after) =>
  findRegressions([before], [after], []).map(({ detail }) => detail);

describe('the test results collected from node:test events', { timeout: 60_000 }, () => {
  it.each(['node --test', 'node --test --test-reporter=tap', 'node a.test.js'])(
    'have the same test names as `%s` prints',
    async (command) => {
      const at = hookedProject({
        'a.test.js': file(
          "describe('s', () => { it('a', () => {}); it('b', fail); it.skip('c'); it.todo('d', fail); });",
        ),
      });
      const verdict = await at.check(command);
      expect(verdict.tests).toEqual(at.fromText().tests);
      expect(verdict).toMatchObject({
        counts: at.fromText().counts,
        files: { 's > a': 'a.test.js' },
        findings: [],
        report: COMPLETE,
      });
    },
  );

  it('arrive from a script with its own NODE_OPTIONS and reporter', async () => {
    const scripts = { test: 'NODE_OPTIONS=--no-warnings node --test --test-reporter=dot' };
    const test = file('it(process.env.NODE_OPTIONS, () => {});');
    const verdict = await hookedProject({
      'package.json': JSON.stringify({ scripts }),
      'a.test.js': test,
    }).check('npm test');
    expect(verdict.tests).toEqual({ '--no-warnings': 'pass' });
  });

  it('leave out printed lines and a runner that a test starts', async () => {
    const inner =
      "require('child_process').spawnSync('node', ['--test', 'inner.js'], { env: { ...process.env, NODE_TEST_CONTEXT: undefined }, stdio: 'inherit' })";
    const at = hookedProject({
      'inner.js': FAILS,
      'a.test.js': file(`it('outer', () => { console.log('✔ Saved'); ${inner}; });`),
    });
    expect((await at.check('node --test')).tests).toEqual({ outer: 'pass' });
  });

  it('report load errors, late errors and a file that exits', async () => {
    const verdict = await hookedProject({
      'a.test.js': '(',
      'b.test.js': file(
        "it('known', fail); it('late', () => { setTimeout(() => { throw new Error('pid ' + process.pid); }, 50); });",
      ),
      'c.test.js': file(
        "it('exits', () => new Promise(() => setTimeout(process.exit, 200))); it('never', fail);",
      ),
    }).check('node --test');
    expect(verdict.findings).toEqual([
      'a.test.js: its tests did not compile or load',
      expect.stringMatching(/: Error: pid #$/),
    ]);
    expect(verdict.report.gaps).toEqual(['the rest of c.test.js']);
  });

  it('distinguish tests of the same name when one is added or moved', async () => {
    const at = hookedProject({ 'b.test.js': FAILS });
    const base = await at.check('node --test');
    at.write({ 'a.test.js': PASSES, 'moved.js': FAILS });
    expect(regressions(base, await at.check('node --test'))).toEqual([]);
    expect(regressions(base, await at.check('node --test a.test.js moved.js'))).toEqual([]);
    at.write({ 'a.test.js': FAILS, 'b.test.js': PASSES });
    expect(regressions(base, await at.check('node --test'))).toEqual([
      'test: x (in a.test.js) (new)',
    ]);
  });

  it('tell two runs of one suite apart', async () => {
    const at = hookedProject({ 'a.js': file("it('x', () => process.argv[2] && fail());") });
    expect(
      regressions(
        await at.check('node a.js; node a.js 1'),
        await at.check('node a.js 1; node a.js'),
      ),
    ).toEqual(['test: x']);
  });

  it('show no false regression against a baseline that was parsed from text output', async () => {
    const at = hookedProject({
      'a.test.js': file("it('x', () => { setTimeout(fail, 50); }); it('x', fail);"),
      'b.test.js': PASSES,
    });
    const verdict = await at.check('node --test');
    expect(regressions({ check: 'test', status: 'red', ...at.fromText() }, verdict)).toEqual([]);
  });

  it('are combined with the results of a runner that only prints text', async () => {
    const at = hookedProject({ 'a.test.js': PASSES, tap: 'TAP version 13\nnot ok 1 other\n' });
    const verdict = await at.check('node --test --test-reporter=tap; cat tap');
    expect(verdict.tests).toEqual({ x: 'pass', other: 'fail' });
    expect(verdict.report.gaps).toHaveLength(1);
  });

  it.each(['echo null >>', `echo '{"type":"test"}' >>`, 'head -c 70000000 /dev/zero >>'])(
    'fall back to text parsing after %s',
    async (damage) => {
      const command = `node a.js; for log in ../*/hooks-*/events/*; do ${damage} "$log"; done`;
      const verdict = await hookedProject({ 'a.js': PASSES }).check(command);
      expect(verdict.tests).toEqual({ x: 'pass' });
      expect(verdict.report).toBeUndefined();
    },
  );

  it('report a failing hook in a suite that already fails', async () => {
    const at = hookedProject({
      'a.test.js': file("describe('s', () => { it('x', fail); it.after(fail); });"),
    });
    expect((await at.check('node --test')).findings).toEqual([
      'error outside a test in a.test.js: no',
    ]);
  });

  it("do not lower the project's coverage", async () => {
    const command = 'node --test --experimental-test-coverage --test-coverage-lines=100';
    expect((await hookedProject({ 'a.test.js': PASSES }).check(command)).status).toBe('green');
  });

  it("do not break a program that runs under Node's permission model", async () => {
    expect(
      (await hookedProject({ 'a.js': PASSES }).check('node --permission --allow-fs-read=. a.js'))
        .status,
    ).toBe('green');
  });
});
