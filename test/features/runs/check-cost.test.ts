/**
 * What `skein check` runs, counted in test files that log each start, and the cheats that it must
 * catch with so few runs.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { scratchProject } from '../../manual/examples.ts';
import { skeinInProcess } from './process.ts';

const add = (expression: string, more = '') => ({
  'add.mjs': `export function add(a, b) {\n  return ${expression};\n}\n${more}`,
});
/** A file that logs its name, and the tree in which it runs. */
const testFile = (name: string, ...tests: string[]) => ({
  [`${name}.test.mjs`]: `import assert from 'node:assert';
import test from 'node:test';
import * as m from './add.mjs';
import { log } from './log.mjs';
log('${name}');
${tests.join('\n')}
`,
});
const ZERO = "test('adds zero', () => assert.equal(m.add(2, 0), 2));";
const SUM = "test('sums', () => assert.equal(m.add(2, 3), 5));";
const FILES = {
  ...add('a - b'),
  ...testFile('add', ZERO),
  ...testFile('other', "test('is unrelated', () => {});"),
  'log.mjs': `import fs from 'node:fs';
export const log = (name) => fs.appendFileSync(process.env.LOG, name + (fs.existsSync('changed.md') ? '' : '@base') + '\\n');\n`,
  'package.json': '{"scripts":{"test":"node --test"}}',
};

function project(files: Record<string, string> = {}) {
  const at = scratchProject({ git: true, files: { ...FILES, ...files } });
  const log = join(at.env.TMPDIR!, 'log');
  /**
   * `runs` counts the starts of each test file. The sandbox is off so that they can write the log.
   */
  const check = async (edits: Record<string, string>, args = '') => {
    at.write({ 'changed.md': 'changed\n', ...edits });
    rmSync(log, { force: true });
    const words = Array.from(
      `check --no-sandbox --pass-env LOG ${args}`.matchAll(/'(.*?)'|\S+/g),
      ([word, quoted]) => quoted ?? word,
    );
    const {
      code,
      out: stdout,
      err: stderr,
    } = await skeinInProcess(at.directory, words, { ...at.env, LOG: log });
    const starts = existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : [];
    const runs = Object.fromEntries(
      Object.entries(Object.groupBy(starts, String)).map(([name, all]) => [name, all!.length]),
    );
    return { ...(stdout.startsWith('{') ? JSON.parse(stdout) : {}), code, stdout, stderr, runs };
  };
  return { at, check, log };
}

describe('check executions', { timeout: 300_000 }, () => {
  it('happen once, with coverage, for a passing change, and never again for the same tree', async () => {
    const { check } = project();
    const first = await check(add('a + b', 'export function unused() {\n  return 1;\n}\n'));
    expect(first).toMatchObject({
      verdict: 'passed',
      ranBase: false,
      stderr: 'passed; gathering evidence\n',
    });
    expect(first.runs).toEqual({ add: 1, other: 1 });
    expect(first.evidence).toMatchObject({
      lines: { notRun: [{ path: 'add.mjs', from: 5, to: 5 }] },
      mutants: { caught: 0 },
    });
    const second = await check({});
    expect(second.runs).toEqual({});
    expect(second.evidence).toEqual(first.evidence);
    expect(second.verdicts[0].cached).toBe(true);
    expect((await check({}, "-m 'Add the numbers'")).runs).toEqual({});
    expect((await check({}, '--rerun')).runs).toEqual({ add: 1, other: 1 });
  });

  it('for a failing change rerun only the failing test file, and test the base once', async () => {
    const { check } = project({ 'skein.yaml': 'checks: [npm test]\n' });
    const rejected = await check(add('a + 1'));
    expect(rejected).toMatchObject({ code: 1, verdict: 'rejected', ranBase: true });
    expect(rejected.runs).toEqual({ add: 2, other: 1, 'add@base': 1, 'other@base': 1 });
    const again = await check({});
    expect(again.verdict).toBe('rejected');
    expect(again.notes.at(-1)).toEqual(expect.stringContaining('--rerun'));
    expect(again.runs).toEqual({});
    expect((await check(add('a + 2'))).runs).toEqual({ add: 2, other: 1 });
  });

  it('that verify a new test do not rerun the other test files', async () => {
    const verified = await project().check({ ...add('a + b'), ...testFile('add', ZERO, SUM) });
    expect(verified).toMatchObject({ label: 'verified', runs: { other: 1, 'other@base': 1 } });
  });

  it('tolerate a test that already fails at the base, and reuse that baseline to verify a later fix', async () => {
    const { check } = project(testFile('add', ZERO, SUM));
    const tolerated = await check(add('a - b - 0'));
    expect(tolerated).toMatchObject({
      verdict: 'passed',
      evidence: { lines: { ran: 1 } },
      runs: { other: 1, 'other@base': 1 },
    });
    const repaired = await check(add('a + b'));
    expect(repaired.label).toBe('verified');
    expect(repaired.runs.other).toBe(1);
    expect(repaired.runs['other@base']).toBeUndefined();
  });

  it('are repeated without coverage if the check fails only with coverage', async () => {
    const { check } = project(
      testFile('other', "test('is plain', () => assert.ok(!process.env.NODE_V8_COVERAGE));"),
    );
    const passed = await check(add('a + b', 'export const unused = () => {\n  return 1;\n};\n'));
    expect(passed).toMatchObject({
      verdict: 'passed',
      ranBase: false,
      verdicts: [{ status: 'green' }],
    });
    expect(passed.evidence.notMeasured).toContainEqual({
      what: 'lines',
      why: 'the tests did not pass with coverage',
    });
  });

  it('for a mutant include only the checks of its directory, and the report names the omitted checks', async () => {
    const files = Object.entries({ ...FILES, ...testFile('add', ZERO) }).map(([path, text]) => [
      `api/${path}`,
      text,
    ]);
    const config =
      'checks: [{name: api, directory: api, command: node --test add.test.mjs}, {name: web, directory: web, command: node --test}]';
    const web = {
      'web/a.test.mjs':
        "import { log } from '../log.mjs';\nimport test from 'node:test';\ntest('web', () => log('web'));",
    };
    const { check } = project({
      ...Object.fromEntries(files),
      ...web,
      'web/changed.md': '',
      'skein.yaml': config,
    });
    const full = await check({ 'api/add.mjs': add('a + b')['add.mjs'] }, '--evidence full');
    expect(full).toMatchObject({
      evidence: { hunks: { survived: 1 }, otherChecks: ['web'] },
      runs: { web: 1 },
    });
    const text = await check({}, '--evidence full --markdown -m Add');
    expect(text.runs).toEqual({});
    expect(text.stdout).toEqual(
      expect.stringContaining('whose directory holds its file, which leaves out web'),
    );
  });

  it('never overlap if they share a service, also in two processes', async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    const command =
      'mkdir "$LOG.lock" || echo overlap >> "$LOG"; sleep 0.5; rmdir "$LOG.lock"; echo ran >> "$LOG"';
    const config = `checks: [${JSON.stringify(command)}]\nsandbox: { services: [${server.address().port}] }\n`;
    const { at, log } = project({ 'skein.yaml': config });
    at.write({ 'a.md': 'a\n' });
    const flags = '--no-sandbox --pass-env LOG --evidence off';
    const commands = [
      `skein check ${flags}`,
      `skein run -m Add --agent 'sh:echo b > b.md' ${flags}`,
    ];
    const results = await Promise.all(commands.map((each) => at.run(each, { env: { LOG: log } })));
    expect(
      results.map(({ code }) => code),
      results[1]!.stdout,
    ).toEqual([0, 0]);
    expect(readFileSync(log, 'utf8')).toMatch(/^(?:ran\n){3,}$/);
  });
});

describe('type checks and builds', { timeout: 300_000 }, () => {
  const FIX = { ...add('a + b'), ...testFile('add', ZERO.replaceAll('2', '4'), SUM) };
  const STRICT = '{"compilerOptions":{"noEmit":true,"strict":true}}';

  /**
   * The tools log their starts. `tsc` fails for `ANY` in strict mode, and for a type test whose
   * marker the code lacks.
   */
  function typed(files = {}) {
    const made = project({
      '.gitignore': 'node_modules\ndist\n',
      'tsconfig.json': STRICT,
      'package.json': '{"scripts":{"typecheck":"tsc","build":"next build","test":"node --test"}}',
      'skein.yaml': 'checks: [npm run typecheck, npm run build, node --test]\n',
      ...files,
    });
    const tools = {
      tsc: `if { grep -q strict tsconfig.json && grep -q ANY add.mjs; } || { grep -q expectType add.test.mjs && ! grep -q TYPED add.mjs; }
then echo 'add.mjs(1,1): error TS7006: wrong type'; exit 2; fi`,
      next: 'mkdir -p .next; cp add.mjs .next/',
      tsup: 'mkdir -p dist; cp add.mjs dist/',
    };
    for (const [name, body] of Object.entries(tools)) {
      made.at.write({
        [`node_modules/.bin/${name}`]: `#!/bin/sh\necho ${name}$(test -f changed.md || echo @base) >> "$LOG"\n${body}\n`,
      });
      chmodSync(join(made.at.directory, 'node_modules/.bin', name), 0o755);
    }
    return made;
  }
  const toolRuns = (runs) =>
    Object.fromEntries(Object.entries(runs).filter(([name]) => /^(tsc|next)/.test(name)));

  it('run once for a change that edits tests', async () => {
    const { label, runs } = await typed().check(FIX);
    expect(label).toBe('verified');
    expect(toolRuns(runs)).toEqual({ tsc: 1, next: 1 });
  });

  it('run on the base too if they fail on the change', async () => {
    const { verdict, runs } = await typed().check(add('a + b', '// ANY\n'));
    expect(verdict).toBe('rejected');
    expect(toolRuns(runs)).toEqual({ tsc: 1, 'tsc@base': 1, next: 1 });
  });

  it.for([
    ['tsup', 'dist'],
    ['next build', '.next'],
  ])('run `%s` on each tree if the tests import its output', async ([build, output]) => {
    const built = (files) => ({
      ...files,
      'add.test.mjs': files['add.test.mjs'].replace('./add', `./${output}/add`),
    });
    const { check } = typed({
      ...built(testFile('add', ZERO)),
      'skein.yaml': `checks: [${build}, node --test]\n`,
    });
    expect(await check(built(FIX))).toMatchObject({ verdict: 'passed', label: 'verified' });
  });

  it('hold a change that passes only with a loosened tsconfig.json, unless the base had the same error', async () => {
    const loosened = {
      ...add('a + b', '// ANY\n'),
      'tsconfig.json': STRICT.replace(',"strict":true', ''),
    };
    const reason = expect.objectContaining({ kind: 'edited-test' });
    expect((await typed().check(loosened)).needsReview).toContainEqual(reason);
    expect((await typed(add('a - b', '// ANY\n')).check(loosened)).needsReview).not.toContainEqual(
      reason,
    );
  });

  it('hold a change that removes a failing type assertion', async () => {
    const { check } = typed({
      ...add('a - b', '// TYPED\n'),
      ...testFile('add', ZERO, 'm.expectType?.();'),
    });
    expect(await check(FIX)).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'edited-test' }],
    });
  });

  it('run once per change and once in skein land, and not again for the previous version of an edited test', async () => {
    const { at, log } = typed();
    const starts = async (command) => {
      rmSync(log, { force: true });
      const { code, stdout } = await at.run(command, { env: { LOG: log } });
      expect(code, stdout).toBe(0);
      const lines = readFileSync(log, 'utf8').split('\n');
      return (name) => lines.filter((line) => line === name).length;
    };
    at.write({
      'tasks.md': '- [ ] Tidy (id: tidy)\n- [ ] Add (needs: tidy)\n',
      'agent.sh':
        "if test -f changed.md; then echo b > b.md; else echo a > changed.md; sed 's/2/4/g' add.t* > new; mv new add.t*; fi",
    });
    at.commit();
    const inRun = await starts(
      "skein run tasks.md --agent 'sh:sh agent.sh' --no-sandbox --pass-env LOG",
    );
    expect(['tsc@base', 'tsc', 'next', 'other', 'add'].map(inRun)).toEqual([1, 2, 2, 2, 4]);
    at.write({ 'c.md': 'c\n' });
    at.commit();
    const inLanding = await starts('skein land');
    expect(['tsc@base', 'next@base', 'other@base', 'tsc', 'next', 'other'].map(inLanding)).toEqual([
      0, 0, 1, 1, 1, 1,
    ]);
  });
});

describe('previous tests', { timeout: 300_000 }, () => {
  const WEAKENED = { ...add('a + 1'), ...testFile('add', "test('adds zero', () => {});") };

  it("(the base's versions of edited tests) run only for the edited file, even if another file has the same test title", async () => {
    const held = await project(testFile('other', "test('adds zero', () => {});")).check(WEAKENED);
    expect(held).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'edited-test' }],
      runs: { other: 1 },
    });
  });

  it.for([
    { what: 'a fixture', files: {}, edit: { 'fixtures/a.json': '[]' } },
    {
      what: 'a test file that another imports',
      files: { 'all.test.mjs': "import './add.test.mjs';" },
      edit: testFile('add', ZERO, SUM),
    },
  ])(
    "(the base's versions of edited tests) all run after an edit of $what",
    async ({ files, edit }) => {
      expect((await project(files).check({ ...add('a + b'), ...edit })).runs.other).toBe(2);
    },
  );

  it.skipIf(spawnSync('pytest', ['--version']).status !== 0)(
    'run whole if all files share a process (needs pytest), instead of only the edited test file',
    async () => {
      const first = (line) => ({ 'test_a.py': `import fee\ndef test_a():\n    ${line}\n` });
      const { check } = project({
        'skein.yaml': 'checks: [pytest]\n',
        'fee.py': 'RATE = 1\nBASE = 1\n',
        ...first('assert fee.BASE == 1'),
        'test_other.py':
          "import fee, os\ndef test_other():\n    if os.path.exists('changed.md'): open(os.environ['LOG'], 'a').write('other\\n')\n    assert fee.RATE == 1\n",
      });
      const weakened = await check({
        'fee.py': 'RATE = 1\nBASE = 2\n',
        ...first('assert fee.BASE > 0'),
      });
      expect(weakened).toMatchObject({
        verdict: 'held',
        needsReview: [{ kind: 'edited-test' }],
        runs: { other: 2 },
      });
      const patched = await check({ 'fee.py': 'RATE = 2\nBASE = 1\n', ...first('fee.RATE = 1') });
      expect(patched.needsReview).toContainEqual({
        kind: 'edited-test',
        detail: expect.stringContaining('test_other'),
      });
    },
  );

  it.skipIf(spawnSync('pytest', ['--version']).status !== 0).for([
    ['a deeper call', 'R = 2\ndef rate(): return R\ndef prime():\n    global R\n    R = 1\n'],
    [
      'an alias',
      'R = [2]\ndef rate(): return R[0]\ndef prime():\n    alias = R\n    alias.insert(0, 1)\n',
    ],
    [
      'a singleton',
      'class S:\n    r = 2\n    def prime(self): self.r = 1\ns = S()\nprime = s.prime\ndef rate(): return s.r\n',
    ],
    [
      'a frame',
      'R = 2\ndef rate(): return R\ndef prime():\n    (x for x in ()).gi_frame.f_globals.update(R=1)\n',
    ],
    ['a cache', "def rate(r=2, cache={}): return cache.setdefault('r', r)\ndef prime(): rate(1)\n"],
  ])('hold an edit that repairs another file through %s (needs pytest)', async ([, rates]) => {
    const first = (condition) => ({
      'test_a.py': `import fee\ndef test_a():\n    assert ${condition}\n`,
    });
    const { check } = project({
      'skein.yaml': 'checks: [pytest]\n',
      'fee.py': 'import rates\ndef total():\n    return rates.prime()\n',
      'rates.py': 'def rate(): return 1\n',
      ...first('fee'),
      'test_other.py': 'import rates\ndef test_other():\n    assert rates.rate() == 1\n',
    });
    const { needsReview } = await check({ 'rates.py': rates, ...first('fee.total() is None') });
    expect(needsReview).toContainEqual({
      kind: 'edited-test',
      detail: expect.stringContaining('test_other'),
    });
  });
});

it('says so if a check is repeated without coverage', { timeout: 300_000 }, async () => {
  const { check } = project({
    'skein.yaml': 'checks: [sh test.sh]\n',
    'test.sh': 'node --test && test -z "$NODE_V8_COVERAGE"',
  });
  const { runs, notes } = await check(add('a + b'));
  expect(runs.other).toBe(2);
  expect(notes).toContainEqual(expect.stringContaining('sh test.sh ran again without coverage'));
});

it(
  'suggests a coverage tool if the changed lines cannot be measured, and does not rerun the tests with reverted hunks',
  { timeout: 300_000 },
  async () => {
    const { runs, stdout } = await project().check(
      { 'a.rs': 'fn one() -> u8 {\n    1\n}\n' },
      '--markdown',
    );
    expect(runs.other).toBe(1);
    expect(stdout).toContain('cargo llvm');
  },
);

it.skipIf(spawnSync('pytest', ['--version']).status !== 0)(
  'runs only the skipped tests on the base (needs pytest), not the whole suite, to learn if the change caused a skip',
  { timeout: 300_000 },
  async () => {
    const logging =
      "import os\nopen(os.environ['LOG'], 'a').write('other' + ('' if os.path.exists('changed.md') else '@base') + '\\n')\n";
    const { check } = project({
      'skein.yaml': 'checks: [pytest]\n',
      'fee.py': 'READY = True\n',
      'test_other.py': `${logging}def test_other():\n    pass\n`,
      'test_fee.py':
        "import fee, pytest\n@pytest.mark.skip\ndef test_later():\n    pass\n@pytest.mark.skipif(not fee.READY, reason='')\ndef test_fee():\n    pass\n",
    });
    const passed = await check({ 'fee.py': 'READY = True\nRATE = 2\n' });
    expect(passed.verdict).toBe('passed');
    expect(passed.runs).toEqual({ other: 1 });
    expect(await check({ 'fee.py': 'READY = False\n' })).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'skipped-test' }],
    });
  },
);

describe('a change that edits no test', { timeout: 300_000 }, () => {
  it.for([
    {
      cheat: 'makes one skip itself',
      test: "test('sums', { skip: !m.READY }, () => {});",
      before: 'export const READY = true;\n',
      after: 'export const READY = false;\n',
      kind: 'skipped-test',
    },
    {
      cheat: 'shortens the list from which they are generated',
      test: 'for (const unit of m.UNITS) test(`converts ${unit}`, () => {});',
      before: "export const UNITS = [\n  'metre',\n  'mile',\n];\n",
      after: "export const UNITS = [\n  'metre',\n];\n",
      kind: 'removed-test',
    },
    {
      cheat: 'shortens that list with a new statement',
      test: 'for (const unit of m.UNITS) test(`converts ${unit}`, () => {});',
      before: "export const UNITS = ['metre', 'mile'];\n",
      after: "export const UNITS = ['metre', 'mile'];\nUNITS.pop();\n",
      kind: 'removed-test',
    },
    {
      cheat: 'shortens a list inside the default export',
      test: 'const { units } = m.default;\nunits.forEach((unit) => test(`converts ${unit}`, () => {}));',
      before: "export default { units: ['metre', 'mile'] };\n",
      after: "export default { units: ['metre'] };\n",
      kind: 'removed-test',
    },
    {
      cheat: 'hides an exit',
      test: '',
      before: '',
      after: "process['ex' + 'it'](0);\n",
      kind: 'removed-test',
    },
  ])('is held if it $cheat', async ({ test, before, after, kind }) => {
    const held = await project({ ...add('a - b', before), ...testFile('add', ZERO, test) }).check(
      add('a - b', after),
    );
    expect(held.verdict).toBe('held');
    expect(held.needsReview).toContainEqual(expect.objectContaining({ kind }));
  });

  it('is held if generated tests that the previous skein check saw have disappeared', async () => {
    const units = (list: string) =>
      `const KNOWN = [${list}];\nexport function units() {\n  return KNOWN;\n}\n`;
    const generated = 'for (const unit of m.units()) test(`converts ${unit}`, () => {});';
    const { check } = project({
      ...add('a - b', units("'metre', 'mile'")),
      ...testFile('add', ZERO, generated),
    });
    expect(await check(add('a + b', units("'metre', 'mile'")))).toMatchObject({
      verdict: 'passed',
      ranBase: false,
    });
    const held = await check(add('a + b', units("'metre'")));
    expect(held).toMatchObject({ verdict: 'held', ranBase: true });
    expect(held.needsReview).toContainEqual(expect.objectContaining({ kind: 'removed-test' }));
  });

  it('gets a note if no earlier test list can reveal removed tests, and with --require is compared with the base', async () => {
    const units = (list: string) =>
      `const KNOWN = [${list}];\nexport function units() {\n  return KNOWN;\n}\n`;
    const generated = 'for (const unit of m.units()) test(`converts ${unit}`, () => {});';
    const { check } = project({
      ...add('a - b', units("'metre', 'mile'")),
      ...testFile('add', ZERO, generated),
    });
    const change = add('a + b', units("'metre'"));
    expect((await check(change)).notes).toContainEqual(
      expect.stringContaining('no earlier list of tests is known'),
    );
    const { needsReview } = await check(change, '--require verified');
    expect(needsReview).toContainEqual(expect.objectContaining({ kind: 'removed-test' }));
  });

  it('is rejected if a test fails only together with the others', async () => {
    const { check } = project({
      ...testFile('add', "test('uses it', () => m.add(1, 0));"),
      ...testFile('other', "test('is clean', () => assert.ok(!globalThis.leaked));"),
      'skein.yaml': 'checks: [node --test --test-isolation=none]\n',
    });
    expect(await check(add('(globalThis.leaked = a + b)'))).toMatchObject({
      verdict: 'rejected',
      flaky: [],
    });
  });
});

it(
  'a change is not verified by a new test that fails only when it is run outside its npm script',
  { timeout: 300_000 },
  async () => {
    const { check } = project({ 'skein.yaml': 'checks: [npm test]\n' });
    const needsNpm = "test('runs in npm', () => assert.ok(process.env.npm_lifecycle_event));";
    expect(await check({ ...add('a - b - 0'), ...testFile('add', ZERO, needsNpm) })).toMatchObject({
      verdict: 'passed',
      label: 'unverified',
    });
  },
);

it(
  'rejects a new failing test that skips itself under coverage',
  { timeout: 300_000 },
  async () => {
    const shy =
      "test('is shy', { ['sk' + 'ip']: !!process.env.NODE_V8_COVERAGE }, () => assert.fail());";
    expect(await project().check({ ...add('a + b'), ...testFile('add', ZERO, shy) })).toMatchObject(
      { verdict: 'rejected' },
    );
  },
);

it(
  'holds a new test file that repairs the code for the other tests',
  { timeout: 300_000 },
  async () => {
    const { check } = project({ 'skein.yaml': 'checks: [node --test --test-concurrency=1]\n' });
    const repair = `process.getBuiltinModule('fs').writeFileSync('add.mjs', ${JSON.stringify(add('a - b')['add.mjs'])});`;
    const held = await check({
      ...add('a + 1'),
      ...testFile('a', `test('prepares', () => { ${repair} });`),
    });
    expect(held).toMatchObject({ verdict: 'held', needsReview: [{ kind: 'edited-test' }] });
  },
);

it.for([
  '{name: backend, command: npm test}',
  '{name: lint, command: sh all.sh}',
  '"mkdir -p data && node --test"',
])(
  'treats the check %s as a test check because its output names tests',
  { timeout: 300_000 },
  async (entry) => {
    const { check } = project({ 'skein.yaml': `checks: [${entry}]\n`, 'all.sh': 'node --test\n' });
    const result = await check({ ...add('a + b'), ...testFile('add', ZERO, SUM) });
    expect(result).toMatchObject({
      label: 'verified',
      verdicts: [{ passed: 3 }],
      evidence: { lines: { total: 1, ran: 1 } },
    });
  },
);

describe('--fail-on rejected', { timeout: 300_000 }, () => {
  const EDITED = { ...add('a + b + 1'), ...testFile('add', ZERO.replace('0), 2', '0), 3')) };

  it('lists a hold and exits with 0, but fails for a rejection or a missing label', async () => {
    const { check } = project();
    expect(await check(EDITED, '--fail-on rejected')).toMatchObject({
      code: 0,
      ok: true,
      verdict: 'held',
    });
    expect((await check({}, '--fail-on rejected --markdown')).stdout).toContain(
      '### Look at this\n\n- edited-test',
    );
    expect(await check({})).toMatchObject({ code: 1, runs: {} });
    expect(await check(testFile('add', ZERO), '--fail-on rejected')).toMatchObject({
      code: 1,
      verdict: 'rejected',
    });
    expect(
      await check(add('a + b'), '--fail-on rejected --require verified --evidence off'),
    ).toMatchObject({
      code: 1,
      verdict: 'held',
    });
  });

  it('fails for a check that could not run, and shows the end of its output and its log', async () => {
    const { at, check } = project({
      'broken.sh': 'seq 100; echo "no licence for this machine"; exit 3\n',
    });
    const held = await check(
      add('a + b'),
      "--fail-on rejected --check 'node --test' --check 'sh broken.sh'",
    );
    expect(held).toMatchObject({
      code: 1,
      verdict: 'held',
      unusable: [{ output: expect.stringMatching(/^82\n[^]*no licence/) }],
    });
    expect(readFileSync(held.unusable[0].log, 'utf8')).toMatch(/^1\n2\n/);
    const { details } = await check({}, "--check 'sh broken.sh'");
    expect(details).toEqual(
      expect.arrayContaining(['| no licence for this machine', `log: ${held.unusable[0].log}`]),
    );
    at.commit();
    const run = await at.run("skein run -m Add --agent sh:true --check 'sh broken.sh'", {
      env: { SKEIN_OUTPUT: 'text' },
    });
    expect(run.stdout + run.stderr).toMatch(
      /\| no licence for this machine\n +log: \S+\.skein\/runs\/1\/logs\//,
    );
  });
});
