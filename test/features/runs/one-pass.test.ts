/**
 * How often a run executes each check, counted by the checks themselves, and the verdicts that so
 * few executions must still give.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { detectSandbox } from '../../../src/runtime/embedded/index.ts';
import { scratchProject } from '../../manual/examples.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { outcome, project } from './checks/changes.ts';
import { skeinInProcess } from './process.ts';

const ADD = 'export const add = (a, b) => a + b;\n';
const SOURCE_ONLY = { altersChecks: false };

/** A test file that appends its name to `log`. In its body, `run` counts its starts, from 1. */
const testFile = (log: string, name: string, body = '') => ({
  [`${name}.test.mjs`]: `import assert from 'node:assert';
import fs from 'node:fs';
import test from 'node:test';
import { add } from './add.mjs';
fs.appendFileSync(${JSON.stringify(log)}, '${name}\\n');
const run = fs.readFileSync(${JSON.stringify(log)}, 'utf8').split('\\n').filter((line) => line === '${name}').length;
test('${name}', () => { ${body} });
`,
});

function counter() {
  const log = join(temporaryDirectory('one-pass'), 'log');
  /** Returns the starts since the previous call. */
  const take = () => {
    const starts = existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : [];
    rmSync(log, { force: true });
    return Object.fromEntries(
      Object.entries(Object.groupBy(starts, String)).map(([name, all]) => [name, all.length]),
    );
  };
  return { log, take };
}

function repository(files: Record<string, string>) {
  const at = scratchProject({ git: true, files: { 'add.mjs': ADD, ...files } });
  const skein = async (...words: string[]) => {
    const { code, out, err } = await skeinInProcess(at.directory, words, at.env);
    expect(code, out + err).toBe(0);
    return JSON.parse(out);
  };
  const run = (name: string, ...flags: string[]) =>
    skein(
      'run',
      '-m',
      `Add ${name}`,
      '--agent',
      `sh:echo 'export const ${name} = 1;' >> add.mjs`,
      ...flags,
    );
  return { at, skein, run };
}

describe('a run', { timeout: 300_000 }, () => {
  it('runs each check once for its baseline and once for a change, and neither land nor the next baseline repeats it', async () => {
    const { log, take } = counter();
    const { skein, run } = repository({
      ...testFile(log, 'sums'),
      'skein.yaml': `checks: [{name: lint, kind: findings, command: echo lint >> ${log}}, node --test]\n`,
    });
    const first = await run('one', '--no-sandbox');
    expect(take()).toEqual({ lint: 2, sums: 2 });
    expect(first.tasks[0].evidence.lines).toMatchObject({ total: 1, ran: 1 });
    expect(first.time.agentsMs + first.time.checksMs + first.time.skeinMs).toBe(first.durationMs);

    await skein('land');
    expect(take()).toEqual({});
    await run('two', '--no-sandbox');
    expect(take()).toEqual({ lint: 1, sums: 1 });
  });

  it('repeats only the file of a known failure, and only for the baseline', async () => {
    const { log, take } = counter();
    const files = { ...testFile(log, 'sums'), ...testFile(log, 'known', 'assert.fail();') };
    const { skein, run } = repository({ ...files, 'skein.yaml': 'checks: [node --test]\n' });
    await run('one', '--no-sandbox');
    expect(take()).toEqual({ sums: 2, known: 3 });
    await skein('land');
    expect(take()).toEqual({});
    await run('two', '--no-sandbox');
    expect(take()).toEqual({ sums: 1, known: 2 });
  });

  it("with a granted server lands without another pass, but does not trust another run's results", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    const { log, take } = counter();
    const config = `checks: [node --test]\nsandbox: { services: [${server.address().port}] }\n`;
    const { skein, run } = repository({ ...testFile(log, 'sums'), 'skein.yaml': config });
    await run('one', '--no-sandbox');
    await skein('land');
    expect(take()).toEqual({ sums: 2 });
    await run('two', '--no-sandbox');
    expect(take()).toEqual({ sums: 2 });
  });

  it('checks changes side by side if their checks mostly wait, although that exceeds the default of one per two cores', async () => {
    const { log } = counter();
    // On a change, the check ends only once that of the other change has begun.
    const meet = `echo >> ${log}; for n in $(seq 300); do [ $(wc -l < ${log}) -ge 2 ] && exit; sleep 0.1; done; exit 1`;
    const { skein } = repository({
      'wait.sh': `if [ -e a.md ] || [ -e b.md ]; then ${meet}; else sleep 2.5; fi\n`,
      'skein.yaml': 'checks: [sh wait.sh]\n',
      'tasks.md': '- [ ] First (id: a)\n- [ ] Second (id: b)\n',
    });
    const { tasks } = await skein(
      'run',
      'tasks.md',
      '--agent',
      'sh:case {task} in First*) echo a > a.md;; *) echo b > b.md;; esac',
      '--no-sandbox',
    );
    expect(tasks.map(({ attempts, flaky = [] }) => [attempts.length, flaky])).toEqual([
      [1, []],
      [1, []],
    ]);
  });
});

it.runIf(process.platform === 'linux' && (await detectSandbox()).mode === 'full')(
  'in a sandbox (full), a run starts its task before its baseline has ended, unless it is the first',
  { timeout: 300_000 },
  async () => {
    const { at } = repository({
      'wait.sh': 'test -e new.md || sleep 3\n',
      'skein.yaml': 'checks: [sh wait.sh]\n',
    });
    const startsEarly = async () => {
      const words = ['run', '-m', 'Write', '--agent', 'sh:echo new > new.md'];
      const { code, err } = await skeinInProcess(at.directory, words, at.env);
      expect(code, err).toBe(0);
      const events = err
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line));
      const baselineEnd = events.findIndex(({ type }) => type === 'baseline');
      return events
        .slice(0, baselineEnd)
        .some(({ type, state }) => type === 'task' && state !== 'waiting');
    };
    expect(await startsEarly()).toBe(false);
    at.write({ 'other.md': 'other\n' });
    at.commit();
    expect(await startsEarly()).toBe(true);
  },
);

describe('a test that passed in the one run of the baseline', { timeout: 300_000 }, () => {
  const TIDIED = { 'add.mjs': `${ADD}// tidied\n` };

  it('does not reject a change if it is flaky without the change too', async () => {
    const { log } = counter();
    // It fails twice with the change, and then alone and in its suite on the base.
    const files = {
      'add.mjs': ADD,
      ...testFile(log, 'shaky', 'assert.ok(run === 1 || run > 5);'),
      ...testFile(log, 'firm'),
    };
    const result = await (await project(files, ['node --test'])).change(TIDIED, SOURCE_ONLY);
    expect(outcome(result)).toEqual([]);
    expect(result.flaky).toEqual(['node --test: shaky']);
  });

  it('rejects a change that breaks it, and only its own file runs on the base again', async () => {
    const { log, take } = counter();
    const files = {
      'add.mjs': ADD,
      ...testFile(log, 'sums', 'assert.equal(add(1, 2), 3);'),
      ...testFile(log, 'firm'),
    };
    const { change } = await project(files, ['node --test']);
    expect(take()).toEqual({ sums: 1, firm: 1 });
    expect(outcome(await change({ 'add.mjs': ADD.replace('+', '-') }, SOURCE_ONLY))).toContain(
      'test-failed node --test: sums',
    );
    expect(take()).toEqual({ sums: 3, firm: 1 });
  });
});
