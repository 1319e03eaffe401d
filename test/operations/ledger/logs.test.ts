/**
 * What can be shown of a run after it, from its files: proofs for others, the same again, a fork,
 * and how something came about.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  type Runs,
  forgetMemory,
  type LedgerReport,
  openHost,
  type OpenHost,
  openMemory,
  type Outcome,
  type RunView,
} from '../../../src/entry/index.ts';
import { viewFromRecords } from '../../../src/features/runs/projection.ts';
import {
  ledgerDiscrepancies,
  verifyRun,
} from '../../../src/features/runs/history/verify-records.ts';
import { hex, type Id } from '../../../src/core/kernel/index.ts';
import type { RecordWrite, Actor } from '../../../src/core/ports/index.ts';
import { defineContract, KeyChain, succeedKey, Type } from '../../../src/core/protocol/index.ts';
import { openCrypto, openSeed, readWithEntries } from '../../../src/runtime/embedded/index.ts';
import { readProcessIdentity } from '../../../src/runtime/embedded/process-identity.ts';
import { runInProcess } from '../../features/runs/process.ts';
import {
  fleetOf,
  git,
  repository,
  request,
  runToEnd,
  shell,
} from '../../features/runs/repositories.ts';

const FILES = {
  'sum.js': '// teh sum\n',
  'check.sh': 'grep -q . sum.js\n',
  'skein.yaml': 'checks: ["sh check.sh"]\n',
};

let top = '';
let fleet: Runs;
let store = '';
let entries = 0;
let task = '';

beforeAll(async () => {
  top = repository('logs', FILES);
  const agents = [shell('fixer', 'sed -i s/teh/the/ sum.js')];
  const ran = await runToEnd(
    top,
    request(top, { messages: ['Correct the typo in sum.js'], agents }),
  );
  expect(ran.view.run).toMatchObject({ phase: 'finished', landed: 1 });
  fleet = ran.fleet;
  task = ran.view.tasks[0]!.spec.id;
  store = join(top, '.skein/runs/1/store.db');
  entries = value(await fleet.verify('1')).entries;
}, 60_000);

describe('a proof of one entry', () => {
  it("passes the manual's standalone verification script only if unmodified", async ({
    annotate,
  }) => {
    await annotate('starts Node ten times');
    const script = join(top, '..', 'check-proof.mjs');
    const page = readFileSync(new URL('../../../docs/reference/audit.md', import.meta.url), 'utf8');
    const [, source = ''] = /```js check-proof\.mjs\n([^]*?)```/.exec(page) ?? [];
    expect(source.split('\n').length).toBeLessThanOrEqual(41);
    writeFileSync(script, source);
    const keys = join(top, '.skein/runs/1/host.pub');
    const file = join(top, '..', 'proof.json');
    const checked = (proof: unknown): string => {
      writeFileSync(file, JSON.stringify(proof));
      try {
        return execFileSync(process.execPath, [script, file, keys], {
          encoding: 'utf8',
          stdio: 'pipe',
        }).trim();
      } catch (error) {
        return (error as { stderr: string }).stderr;
      }
    };
    for (const entry of [0, Math.floor(entries / 2), entries - 1]) {
      const proof = value(await fleet.prove('1', entry));
      expect(checked(proof)).toBe(
        `entry ${entry} is in the log of ${proof.origin}, signed at ${entries} entries`,
      );
      if (entry === 0 || entry === entries - 1) continue;
      for (const field of ['header', 'bodyHash', 'body', 'root', 'checkpoint'] as const) {
        expect(checked({ ...proof, [field]: corrupt(proof[field]!) }), field).toMatch(/^refused/m);
      }
      expect(
        checked({ ...proof, path: proof.path.map((step, i) => (i === 1 ? corrupt(step) : step)) }),
      ).toMatch(/^refused/m);
      expect(checked({ ...proof, index: (proof.index + 1) % entries })).toMatch(/^refused/m);
    }
  });

  it('is refused for a nonexistent entry', async () => {
    expect(await fleet.prove('1', entries)).toMatchObject({
      ok: false,
      problem: { kind: 'missing' },
    });
  });
});

describe("a mismatch between a run's records and its ledger", () => {
  const run = (change: string): string =>
    `UPDATE record SET value = ${change} WHERE "table" = 'run'`;
  const tasks = (change: string): string =>
    `UPDATE record SET value = ${change} WHERE "table" = 'task'`;
  it.each([
    [run(`replace(value, '"spent":0', '"spent":7')`), 'micro-units spent: 7, but the ledger has 0'],
    [run(`replace(value, '"landed":1', '"landed":2')`), 'finished tasks: 2, but the ledger has 1'],
    [run(`replace(value, '"reason":"done"', '"reason":"drained"')`), 'finished, drained'],
    [tasks(`replace(value, '"state":"landed"', '"state":"open"')`), 'though its task is open'],
    [
      tasks(`replace(value, '"outcome":"landed"', '"outcome":"refused"')`),
      'outcome: "refused", but the ledger has "landed as',
    ],
    [
      tasks(`replace(value, '"agent":"fixer"', '"agent":"other"')`),
      'agent: "other", but the ledger has "fixer"',
    ],
    [
      tasks(`replace(value, '"attempts":[', '"attempts":[],"before":[')`),
      'is in the ledger but has no record',
    ],
    [
      tasks(`replace(value, '"given":true', '"given":false')`),
      'differ from the request in the ledger',
    ],
    [
      run(`replace(value, '"sandbox":"', '"sandbox":"no')`),
      'differ from the request in the ledger',
    ],
    [run(`replace(value, '"attemptsMax":', '"attemptsMax":1')`), 'has limits:'],
    [run(`replace(value, '"startedAt":1', '"startedAt":')`), 'the record of run 1 was changed'],
    [
      tasks(`replace(value, '"durationMs":', '"durationMs":9')`),
      'do not match their hash in the ledger',
    ],
    [
      `UPDATE journal SET inputs = replace(inputs, '"exitCode":0', '"exitCode":0.5')`,
      'the journaled outcome of agent/',
    ],
    [
      tasks(`replace(value, '"filesTotal":1', '"filesTotal":0.5')`),
      'do not match their hash in the ledger',
    ],
    [tasks(`substr(value, 1, 100)`), 'is damaged'],
    [tasks(`'{}'`), 'is damaged'],
    [
      `DELETE FROM record WHERE "table" = 'task'`,
      'the ledger starts with 1 tasks, but the records have 0',
    ],
    [`DELETE FROM record WHERE "table" = 'run'`, 'the run started, but the run has no record'],
  ])('is detected when only the record was changed: %s', (change, words) => {
    expect(verifyChangedCopy(`UPDATE record SET version = version`)).toMatchObject({ sound: true });
    const { sound, findings } = verifyChangedCopy(change);
    expect(sound).toBe(false);
    expect(findings.map(({ problem }) => problem)).toContain('record');
    expect(findings.map(({ detail }) => detail).join('\n')).toContain(words);
  });

  it('is detected even if the run is marked as live', async () => {
    const { pid, started } = readProcessIdentity(process.pid)!;
    const held = `UPDATE host SET pid = ${pid}, started = '${started}'`;
    expect(verifyChangedCopy(held)).toMatchObject({ sound: true });
    const found = await withChanged(
      `${held}; ${run(`replace(value, '"landed":1', '"landed":2')`)}`,
      async () => [value(await fleet.verify('1')), value(await fleet.verifyAll(null))],
    );
    expect(found).toMatchObject([{ sound: false }, { sound: false }]);
  });

  it('is not reported for fields that an older version did not record', () => {
    const { records, entries: written } = readWithEntries(store);
    const view = viewFromRecords(records)!;
    const { used: _, ...older } = view.run;
    const without = written.map((entry) => {
      const {
        asked: _asked,
        records: _records,
        ...said
      } = JSON.parse(String(Buffer.from(entry.body!))) as Record<string, unknown>;
      if (said['durationMs'] !== undefined) delete said['task'];
      return { ...entry, body: Buffer.from(JSON.stringify(said)) };
    });
    const undecided = view.tasks.map((each) => ({
      ...each,
      attempts: each.attempts.map((one) => ({ ...one, decisionRecord: undefined })),
    }));
    expect(ledgerDiscrepancies({ ...view, tasks: undecided, run: older }, written)).not.toEqual([]);
    expect(ledgerDiscrepancies({ ...view, tasks: undecided, run: older }, without)).toEqual([]);
  });
});

describe('a replay', () => {
  it('reproduces the same records, activities and ledger entries', async () => {
    const replayed = value(await fleet.replay('1'));
    expect(replayed).toMatchObject({ same: true, lives: 1, divergence: null });
    expect(replayed.inputs).toBeGreaterThan(5);
    expect(replayed.entries).toBeGreaterThan(3);
  });

  it('names the first diverging entry with its expected and actual values', async () => {
    const divergence = await withChanged(
      `UPDATE journal SET inputs = replace(inputs, 'Correct the typo', 'Correct teh typo') WHERE inputs LIKE '%Correct the typo%'`,
      async () => value(await fleet.replay('1')).divergence,
    );
    expect(divergence).toMatchObject({
      what: expect.stringContaining('record work/task/') as unknown,
      expected: expect.stringContaining('Correct the typo') as unknown,
      actual: expect.stringContaining('Correct teh typo') as unknown,
    });
    expect(divergence!.entry).toBeLessThan(entries);
  });

  it.each([
    ['DELETE FROM journal WHERE sequence = 3', 'commits 3 to 3 are missing'],
    ['DELETE FROM journal', 'session 1 was not journaled'],
    ['DELETE FROM journal WHERE sequence = 0', 'the initial records are missing'],
    ['DELETE FROM journal WHERE sequence > 9', 'commits 10 to '],
    [
      `UPDATE journal SET inputs = replace(inputs, '"exitCode":0', '"exitCode":7')`,
      'the journaled outcome of agent/',
    ],
  ])('is refused, naming what is missing, after the journal is damaged by %s', async (sql, gap) => {
    await withChanged(sql, async () => {
      for (const asked of [fleet.replay('1'), fleet.fork('1', 3), fleet.explain('1', task)]) {
        const answer = await asked;
        expect(answer).toMatchObject({ ok: false, problem: { kind: 'missing' } });
        expect(answer.ok ? '' : answer.problem.details.join('\n')).toContain(gap);
      }
    });
    expect(readdirSync(join(top, '.skein/runs'))).toEqual(['1']);
  });
});

describe('an explanation', () => {
  it('exits with 1 if the records differ from the ledger', async () => {
    await withChanged(
      `UPDATE record SET value = replace(value, 'Correct the typo', 'Add a typo') WHERE "table" = 'task'`,
      async () => {
        const { code, stdout } = await runInProcess(top, ['explain', task]);
        expect(JSON.parse(stdout).mismatches).toEqual(
          expect.arrayContaining([expect.stringContaining('in the ledger')]),
        );
        expect(code).toBe(1);
      },
    );
  });

  it('traces a task from its request to its commit, in order and with who decided', async () => {
    const { lines, left } = value(await fleet.explain('1', task));
    expect(left).toBe(0);
    expect(lines[0]).toMatchObject({
      entry: null,
      kind: 'observed',
      what: expect.stringContaining('work.intent.') as unknown,
    });
    expect(lines.at(-1)!.at).toBeGreaterThanOrEqual(lines[0]!.at);
    const words = lines.map(({ kind, who, what }) => `${kind} ${who}: ${what}`).join('\n');
    expect(words).toMatch(/activity\.intent work \(work\.agent\)/);
    expect(words).toMatch(/activity\.outcome work \(work\.agent\): .* ended: done: exit 0/);
    expect(words).toMatch(/work\.take\): .* ended: done: sum\.js \+1 -1, commit/);
    expect(words).toMatch(/^cost work \(agent fixer\)/m);
    expect(words).toContain(git(top, 'rev-parse', 'skein/1'));
    const message = /\(message ([0-9a-f]{32})\)/.exec(lines[0]!.what)![1]!;
    expect(value(await fleet.explain('1', message)).lines[0]).toMatchObject({
      entry: null,
      kind: 'observed',
    });
  });

  it('is refused for a tampered ledger', async () => {
    const lie = `UPDATE segment SET bodies = CAST(replace(CAST(bodies AS TEXT), 'fixer', 'other') AS BLOB)`;
    const [message] = value(await fleet.explain('1', task)).lines;
    const id = /message (\w{32})/.exec(message!.what)![1]!;
    await withChanged(lie, async () => {
      for (const asked of [fleet.explain('1', task), fleet.explain('', id)]) {
        expect(await asked).toMatchObject({
          ok: false,
          problem: { kind: 'refused', details: [expect.stringContaining('its body')] },
        });
      }
    });
  });

  it('lists the existing tasks when given an unknown name', async () => {
    expect(await fleet.explain('1', 'nobody')).toMatchObject({
      ok: false,
      problem: { kind: 'missing', details: [`tasks: ${task}`] },
    });
  });
});

describe('a fork', () => {
  it('creates a resumable run from an earlier state and leaves the original unchanged', async ({
    annotate,
  }) => {
    await annotate('resumes a run with an agent and a check');
    const { lines } = value(await fleet.explain('1', task));
    const agent = lines.find(
      ({ kind, who }) => kind === 'activity.intent' && who.includes('work.agent'),
    )!;
    const before = fingerprint();
    const tip = git(top, 'rev-parse', 'skein/1');
    const forked = value(await fleet.fork('1', agent.entry!));
    expect(forked).toMatchObject({ run: '2', from: '1', entry: agent.entry });
    const { view } = value(await fleet.read('2'));
    expect(view.tasks[0]).toMatchObject({ state: 'working' });
    expect(view.run).toMatchObject({ phase: 'working', landed: 0 });
    expect(view.run.spec).toMatchObject({ run: '2', branch: 'refs/heads/skein/2' });
    expect(git(top, 'rev-parse', 'skein/2')).toBe(git(top, 'rev-parse', 'main'));
    expect(value(await fleet.explain('2', task)).lines.at(-1)).toMatchObject({
      kind: 'outcome',
      what: 'working',
    });
    expect((await resumed('2')).run).toMatchObject({ phase: 'finished', landed: 1 });
    expect(git(top, 'show', 'skein/2:sum.js')).toBe('// the sum');
    expect(value(await fleet.verify('2'))).toMatchObject({ sound: true });
    expect(value(await fleet.replay('2')).divergence).toBe(null);
    expect(fingerprint()).toBe(before);
    expect(git(top, 'rev-parse', 'skein/1')).toBe(tip);
  });

  it.each([
    [
      `replace(CAST(writes AS TEXT), '"spent":0', '"spent":9')`,
      'micro-units spent: 9, but the ledger has 0',
    ],
    [
      `replace(CAST(writes AS TEXT), 'Correct the typo', 'Delete all files')`,
      'differ from the request in the ledger',
    ],
    [
      `replace(CAST(writes AS TEXT), '"filesTotal":0', '"filesTotal":9')`,
      'do not match their hash in the ledger',
    ],
  ])('is refused for a state that contradicts the ledger: %s', async (change, words) => {
    const sql = `UPDATE journal SET writes = CAST(${change} AS BLOB) WHERE incarnation = 1`;
    const forked = await withChanged(
      sql,
      () => fleet.fork('2', 4),
      join(top, '.skein/runs/2/store.db'),
    );
    expect(forked).toMatchObject({ ok: false, problem: { kind: 'refused' } });
    expect(forked.ok ? '' : forked.problem.details.join('\n')).toContain(words);
  });

  it('is refused for records that do not follow from the journaled inputs', async () => {
    const intent = value(await fleet.explain('1', task)).lines.findLast(
      ({ kind }) => kind === 'activity.intent',
    )!;
    const lie = `CAST(replace(CAST(writes AS TEXT), '"failures":0', '"failures":2') AS BLOB)`;
    const forked = await withChanged(`UPDATE journal SET writes = ${lie}`, () =>
      fleet.fork('1', intent.entry!),
    );
    expect(forked).toMatchObject({ ok: false, problem: { kind: 'refused' } });
    expect(forked.ok ? '' : forked.problem.details.join('\n')).toContain(
      'does not follow from the recorded inputs',
    );
  });

  it.for(['work.take', 'work.vet'])(
    'restarts an attempt that was interrupted in %s, without counting a failure',
    async (step, { annotate }) => {
      await annotate('resumes a run with an agent and a check');
      const { lines } = value(await fleet.explain('1', task));
      const intent = lines.find(
        ({ kind, who }) => kind === 'activity.intent' && who.includes(step),
      )!;
      const { run } = value(await fleet.fork('1', intent.entry!));
      const { tasks } = await resumed(run);
      expect(tasks[0]).toMatchObject({ state: 'landed', failures: 0 });
      expect(tasks[0]!.attempts.map(({ outcome }) => outcome)).toEqual(['interrupted', 'landed']);
    },
  );

  it('is verified against its state at the fork point, also if an older version recorded less of it', async () => {
    const { run } = value(await fleet.fork('1', entries - 1));
    expect(value(await fleet.verify(run))).toMatchObject({ sound: true });
    const told = value(await fleet.explain(run, task)).lines.map(({ what }) => what);
    expect(told).toEqual([
      expect.stringContaining(`skein explain ${task} --run 1`),
      `already committed as ${git(top, 'rev-parse', 'skein/1')}`,
    ]);
    expect(await fleet.explain(run, 'nobody')).toMatchObject({
      ok: false,
      problem: {
        details: [
          `tasks: ${task}`,
          expect.stringContaining('skein explain nobody --run 1') as unknown,
        ],
      },
    });
    const { records, entries: written } = readWithEntries(join(top, `.skein/runs/${run}/store.db`));
    const view = viewFromRecords(records)!;
    const lies = view.tasks.map((each) => ({ ...each, commit: 'f'.repeat(40) }));
    const [hash, then] = ['do not match their hash in the ledger', 'when this run was forked'].map(
      (words) => expect.stringContaining(words),
    );
    expect(ledgerDiscrepancies({ ...view, tasks: lies }, written)).toEqual([then, hash]);
    expect(ledgerDiscrepancies({ ...view, tasks: [] }, written)).toEqual([
      then,
      expect.stringContaining('the records have 0'),
      hash,
    ]);
    const older = written.map((entry) => {
      const {
        sums,
        tasks: _tasks,
        decided: _decided,
        asked: _asked,
        limits: _limits,
        records: _records,
        ...rest
      } = JSON.parse(String(Buffer.from(entry.body!))) as Record<string, unknown>;
      return sums === undefined ? entry : { ...entry, body: Buffer.from(JSON.stringify(rest)) };
    });
    expect(ledgerDiscrepancies(view, older)).toEqual([]);
  });

  it('is refused for a nonexistent entry or one from before the run started', async () => {
    expect(await fleet.fork('1', entries)).toMatchObject({
      ok: false,
      problem: { kind: 'missing' },
    });
    expect(await fleet.fork('1', 0)).toMatchObject({ ok: false, problem: { kind: 'refused' } });
  });
});

describe('verification of all runs', () => {
  it('detects a removed run through the witness or a saved checkpoint', async () => {
    const { sound, ledgers, checkpoint, root } = value(await fleet.verifyAll(null));
    expect(sound).toBe(true);
    expect(ledgers[0]).toMatchObject({ name: 'run/1', entries, witnessed: entries, finding: null });
    expect(root).toMatch(/^[0-9a-f]{64}$/);
    expect(value(await fleet.verifyAll(checkpoint))).toMatchObject({ sound: true, findings: [] });
    const [, ...without] = checkpoint!.split(/(?<=\n)\n(?=skein\/work)/);
    const shortened = checkpoint!.replace(without[0]!, '');
    expect(value(await fleet.verifyAll(shortened)).findings).toEqual([
      expect.stringContaining('changed, added or removed'),
    ]);
    const away = join(top, '..', 'away');
    renameSync(join(top, '.skein/runs/1'), away);
    expect(value(await fleet.verifyAll(checkpoint))).toMatchObject({
      sound: false,
      findings: ['the ledger of run/1 was countersigned but is missing'],
    });
    renameSync(away, join(top, '.skein/runs/1'));
  });

  it('detects a removed run even if its witness record was renamed to another run', async () => {
    const away = join(top, '..', 'away');
    renameSync(join(top, '.skein/runs/1'), away);
    const renamed = `UPDATE log SET name = 'run/2' WHERE name = 'run/1'`;
    const found = await withChanged(
      renamed,
      () => fleet.verifyAll(null),
      join(top, '.skein/witness/seen.db'),
    );
    renameSync(away, join(top, '.skein/runs/1'));
    expect(value(found)).toMatchObject({
      sound: false,
      findings: [expect.stringContaining('was countersigned but is missing')],
    });
  });

  it('does not report a run that started after the saved checkpoint as tampering', async () => {
    const kept = value(await fleet.verifyAll(null)).checkpoint!;
    const { run } = value(await fleet.fork('1', entries - 1));
    const later = join(top, `.skein/runs/${run}/store.db`);
    expect(value(await fleet.verifyAll(kept))).toMatchObject({ sound: true, findings: [] });
    expect(await fleet.verify(run, { against: kept })).toMatchObject({
      ok: false,
      problem: {
        kind: 'missing',
        what: expect.stringContaining(`does not cover run ${run}`) as unknown,
      },
    });
    expect(value(await fleet.verify('1', { against: kept }))).toMatchObject({ sound: true });
    const before = readFileSync(later);
    const database = new DatabaseSync(later);
    database.exec(
      `UPDATE record SET value = replace(value, '"landed":1', '"landed":2') WHERE "table" = 'run'`,
    );
    database.close();
    expect(value(await fleet.verifyAll(kept)).ledgers.filter(({ sound }) => !sound)).toMatchObject([
      { name: `run/${run}` },
    ]);
    writeFileSync(later, before);
  });

  it('detects a ledger that was replaced by that of another run', async () => {
    const other = join(top, '.skein/runs/2/store.db');
    const kept = readFileSync(store);
    writeFileSync(store, readFileSync(other));
    const { findings } = value(await fleet.verify('1'));
    expect(findings).toContainEqual(
      expect.objectContaining({
        problem: 'foreign',
        detail: expect.stringContaining('run/1') as unknown,
      }),
    );
    expect(value(await fleet.verifyAll(null)).ledgers[0]).toMatchObject({
      name: 'run/1',
      sound: false,
    });
    writeFileSync(store, kept);
  });
});

describe('a message between hosts', () => {
  it('is explained in causal order despite clock skew', async () => {
    const Go = defineContract('test.intent.go.v1', Type.Object({ to: Type.String() }));
    const Note = defineContract('test.intent.note.v1', Type.Object({}));
    const post = (): Actor => ({
      name: 'post',
      recordVersion: 1,
      contracts: [Go, Note],
      load: () => {},
      query: () => null,
      handle(input, _, out) {
        if (input.kind !== 'message') return;
        const { to } = input.envelope.data as { to?: string };
        if (to !== undefined) {
          return out.send({ contract: Note, data: {}, audience: to, subject: 'note' });
        }
        out.put('noted', input.envelope.id, true);
        out.audit({ kind: 'decision', body: { noted: 'well' } });
      },
    });
    const home = join(top, '.skein');
    const noted = Promise.withResolvers<void>();
    let left = 2;
    const onCommitted = (writes: readonly RecordWrite[]): void => {
      left -= writes.filter(({ table }) => table === 'noted').length;
      if (left === 0) noted.resolve();
    };
    const open = (name: string): Promise<OpenHost> =>
      openHost({ realm: 'post', name, home, rooms: [post], onCommitted });
    const [cat, dog] = [await open('cat'), await open('dog')];
    const id = 'c'.repeat(32) as Id;
    await cat.say(Go, { to: dog.address }, { id });
    await cat.say(Go, { to: dog.address }); // another one, which has nothing to do with it
    await noted.promise;
    await Promise.all([cat.close(), dog.close()]);
    const database = new DatabaseSync(join(home, 'hosts', dog.address.slice(-12), 'store.db'));
    const write = database.prepare(
      'UPDATE journal SET inputs = ? WHERE incarnation = ? AND sequence = ? AND class = ?',
    );
    for (const row of database.prepare('SELECT * FROM journal').all()) {
      const behind = String(row['inputs']).replaceAll(
        /"at":(\d+)/g,
        (_, at) => `"at":${Number(at) - 3_600_000}`,
      );
      write.run(behind, row['incarnation']!, row['sequence']!, row['class']!);
    }
    database.close();
    const { lines } = value(await fleet.explain('', id));
    expect(lines.map(({ who, what }) => `${who}: ${what}`)).toEqual([
      expect.stringMatching(
        /test\.intent\.go\.v1 \(message c{32}\) reached post on host\/post\/cat$/,
      ),
      expect.stringMatching(
        /test\.intent\.note\.v1 \(message \w{32}\) reached post on host\/post\/dog$/,
      ),
      'host/post/dog: noted well',
    ]);
    const note = /message (\w{32})/.exec(lines[1]!.what)![1]!;
    expect(value(await fleet.explain('', note)).lines).toEqual(lines);
    expect(await fleet.explain('', 'e'.repeat(32))).toMatchObject({
      ok: false,
      problem: { kind: 'missing' },
    });
  });
});

describe('a dead letter of a custom host', () => {
  it("is listed by host name, retried at the host's next start, and explained", async () => {
    const Go = defineContract('test.intent.go.v1', Type.Object({}));
    let works = false;
    const handed = Promise.withResolvers<void>();
    const createActor = (): Actor => ({
      name: 'moody',
      recordVersion: 1,
      contracts: [Go],
      load: () => {},
      query: () => null,
      handle() {
        if (!works) throw new Error('not today');
        handed.resolve();
      },
    });
    const open = (): Promise<OpenHost> =>
      openHost({ realm: 'post', name: 'cow', home: join(top, '.skein'), rooms: [createActor] });
    let cow = await open();
    const [id, given] = ['d'.repeat(32), 'e'.repeat(32)] as [Id, Id];
    for (const each of [id, given]) {
      await expect(cow.say(Go, {}, { id: each })).rejects.toThrow('corrupt');
    }
    await cow.close();
    expect(await fleet.settleDeadLetter('host/post/cow', `in/${given}`, 'drop')).toEqual({
      ok: true,
      value: 'dropped',
    });
    const [letter, ...others] = value(await fleet.deadLetters('host/post/cow'));
    expect(letter).toMatchObject({
      type: Go.type,
      reason: 'corrupt',
      detail: expect.stringContaining('not today'),
    });
    expect(others).toMatchObject([]);
    expect(await fleet.settleDeadLetter('host/post/cow', letter!.key, 'retry')).toEqual({
      ok: true,
      value: 'noted',
    });
    works = true;
    cow = await open();
    await handed.promise;
    await cow.close();
    expect(await fleet.deadLetters('host/post/cow')).toEqual({ ok: true, value: [] });
    const explainLines = async (of: Id): Promise<string[]> =>
      value(await fleet.explain('', of)).lines.map(({ what }) => what);
    const failures = [
      /not today.*strikes 1$/,
      /not today.*strikes 2$/,
      /^dead letter .*: not today.* \(corrupt\)$/,
    ].map((words) => expect.stringMatching(words));
    expect(await explainLines(given)).toEqual([
      ...failures,
      `dead letter in/${given} dropped by operator`,
    ]);
    const reached = expect.stringMatching(/reached moody on host\/post\/cow$/);
    expect(await explainLines(id)).toEqual([
      ...failures,
      `dead letter in/${id} scheduled for a retry by operator`,
      reached,
    ]);
    expect(await fleet.deadLetters('host/post/nobody')).toMatchObject({
      ok: false,
      problem: { kind: 'usage' },
    });
    const [witness, away] = [join(top, '.skein/witness'), join(top, '../witness')];
    renameSync(witness, away);
    const without = [
      await fleet.deadLetters('host/post/cow'),
      value(await fleet.verify('host/post/cow')).findings,
    ];
    const all = value(await fleet.verifyAll(null));
    renameSync(away, witness);
    expect(without).toMatchObject([{ ok: true }, [{ problem: 'dropped' }]]);
    expect(all.ledgers.map(({ name }) => name)).toContain('host/post/cow');
    expect(all.sound).toBe(false);
  });

  it('can be retried or dropped on a live host, unless it was tampered with in the store', async ({
    annotate,
  }) => {
    await annotate('opens a real store three times');
    const Pay = defineContract('test.intent.pay.v1', Type.Object({ amount: Type.Integer() }));
    const paid: unknown[] = [];
    let works = false;
    const createActor = (): Actor => ({
      name: 'till',
      recordVersion: 1,
      contracts: [Pay],
      load: () => {},
      query: () => null,
      handle(input) {
        if (!works) throw new Error('not today');
        paid.push(input.kind === 'message' && input.envelope.data);
      },
    });
    const open = (): Promise<OpenHost> =>
      openHost({ realm: 'post', name: 'till', home: join(top, '.skein'), rooms: [createActor] });
    const settle = (key: string, action: 'retry' | 'drop') =>
      fleet.settleDeadLetter('host/post/till', key, action);
    let till = await open();
    for (const amount of [1, 2, 3]) {
      await expect(till.say(Pay, { amount })).rejects.toThrow('corrupt');
    }
    await till.ask('host', { kind: 'dead-letters', after: null }); // answered when they are on disk
    const [first, second, third] = value(await fleet.deadLetters('host/post/till')).map(
      ({ key }) => key,
    ) as [string, string, string];
    works = true;
    expect(await settle(first, 'retry')).toMatchObject({ ok: true, value: 'handed-in' });
    expect(await settle(first, 'drop')).toMatchObject({
      ok: false,
      problem: { what: expect.stringContaining('it may already have been retried or dropped') },
    });
    await till.close();
    const file = new DatabaseSync(
      join(top, '.skein/hosts', till.address.split('/')[1]!, 'store.db'),
    );
    file
      .prepare(
        `UPDATE record SET value = replace(value, '"amount\\":2', '"amount\\":2000') WHERE key = ?`,
      )
      .run(second);
    file.close();
    till = await open();
    const changed = {
      ok: false,
      problem: { what: expect.stringContaining('the ledger records a different sha256') },
    };
    // Twice: that it was refused is no word of the ledger for what it is now.
    expect([await settle(second, 'retry'), await settle(second, 'retry')]).toMatchObject([
      changed,
      changed,
    ]);
    expect(await settle(third, 'retry')).toMatchObject({ ok: true });
    expect(await settle(second, 'drop')).toMatchObject({ ok: true });
    await till.close();
    expect(await fleet.deadLetters('host/post/till')).toEqual({ ok: true, value: [] });
    expect(paid).toEqual([{ amount: 1 }, { amount: 3 }]);
  });
});

describe('a memory that was deleted entirely', () => {
  it('is not reported as missing by the ledger witness', async () => {
    const place = repository('forgotten', {});
    const home = join(place, '.skein');
    await (await openMemory({ home })).close();
    forgetMemory({ home });
    expect(value(await (await fleetOf(place)).verifyAll(null))).toMatchObject({
      sound: true,
      findings: [],
    });
  });
});

describe('a host with a passphrase', () => {
  it('stores no plaintext, and needs the passphrase to open but not to verify', async () => {
    const Say = defineContract('test.intent.say.v1', Type.Object({ words: Type.String() }));
    const heard: unknown[] = [];
    const done = Promise.withResolvers<void>();
    const diary = (): Actor => ({
      name: 'diary',
      recordVersion: 1,
      contracts: [Say],
      load: (records) => void heard.push(...Array.from(records, (record) => record.value)),
      query: () => null,
      handle(input, _, out) {
        if (input.kind !== 'message') return;
        const { words } = input.envelope.data as { words: string };
        out.put('page', input.envelope.id, words);
        out.audit({ kind: 'decision', body: { words } });
      },
    });
    const home = join(top, '.skein');
    const onCommitted = (writes: readonly RecordWrite[]): void => {
      if (writes.some(({ table }) => table === 'page')) done.resolve();
    };
    const open = (passphrase?: string): Promise<OpenHost> =>
      openHost({
        realm: 'post',
        name: 'owl',
        home,
        rooms: [diary],
        onCommitted,
        ...(passphrase === undefined ? {} : { passphrase }),
      });
    const owl = await open('hoo');
    await owl.say(Say, { words: 'the vault is in the attic' });
    await done.promise;
    const directory = join(home, 'hosts', owl.address.slice(-12));
    const hasPlaintext = (): boolean =>
      readdirSync(directory).some(
        (name) => name.startsWith('store') && readFileSync(join(directory, name)).includes('attic'),
      );
    expect(hasPlaintext()).toBe(false);
    await owl.close();
    expect(hasPlaintext()).toBe(false);
    expect(value(await fleet.verify('host/post/owl')).sound).toBe(true);
    await expect(open()).rejects.toThrow(/encrypted: open the host with its passphrase/);
    await expect(open('boo')).rejects.toThrow(/encrypted with a different key/);
    await (await open('hoo')).close();
    expect(heard).toEqual(['the vault is in the attic']);
  });
});

describe('the keys of hosts that share a directory', () => {
  it("have their admission, rotation and revocation recorded in every host's ledger", async () => {
    const home = join(top, '.skein');
    const open = (name: string): Promise<OpenHost> =>
      openHost({ realm: 'crew', name, home, rooms: [] });
    const [ann, ben] = [await open('ann'), await open('ben')];
    const { members } = ann.member!;
    const { crypto } = await openCrypto();
    const chain = new KeyChain(
      openSeed(join(home, 'hosts', ben.address.slice(-12), 'identity.seed'), 'ben', crypto),
      crypto,
    );
    const [first, next] = [chain.key(ben.address, 0), chain.key(ben.address, 1)];
    const from = Date.now();
    expect(
      await members.append(
        succeedKey({ member: ben.address, from, until: from + 86_400_000, key: next }, first),
      ),
    ).toBe(null);
    await members.revoke(ben.address);
    for (const host of [ben, ann]) await host.close();
    const { sound, keys } = value(await fleet.verify('host/crew/ann'));
    expect(sound).toBe(true);
    const bens = keys.filter(({ member }) => member === ben.address);
    expect(bens.map(({ id }) => id)).toEqual([hex(first.id), hex(next.id)]);
    expect(bens[0]!.until).toBe(bens[1]!.from);
    expect(bens.every(({ revokedFrom }) => revokedFrom !== null)).toBe(true);
    expect(keys.find(({ member }) => member === ann.address)).toMatchObject({ revokedFrom: null });
  });
});

async function resumed(run: string): Promise<RunView> {
  const none = { agentsMax: null, attemptsMax: null, wallTimeMs: null, costMax: null };
  return value(await fleet.resume(run, none)).ended;
}

function value<T>(outcome: Outcome<T>): T {
  if (!outcome.ok) {
    throw new Error(`${outcome.problem.what}: ${outcome.problem.details.join('; ')}`);
  }
  return outcome.value;
}

function corrupt(text: string): string {
  const at = text.length >> 1;
  return text.slice(0, at) + (text[at] === '1' ? '2' : '1') + text.slice(at + 1);
}

/** What is found in a copy of the run's store after this. */
function verifyChangedCopy(sql: string): LedgerReport {
  const copy = join(top, '..', 'copy');
  mkdirSync(copy, { recursive: true });
  for (const name of ['store.db', 'host.pub']) {
    copyFileSync(join(store, '..', name), join(copy, name));
  }
  cpSync(join(store, '..', 'blobs'), join(copy, 'blobs'), { recursive: true });
  const database = new DatabaseSync(join(copy, 'store.db'));
  database.exec(sql);
  database.close();
  return verifyRun(join(copy, 'store.db'));
}

async function withChanged<T>(sql: string, look: () => Promise<T>, file = store): Promise<T> {
  const kept = readFileSync(file);
  const database = new DatabaseSync(file);
  database.exec(sql);
  database.close();
  try {
    return await look();
  } finally {
    for (const end of ['-wal', '-shm']) rmSync(file + end, { force: true });
    writeFileSync(file, kept);
    fleet = await fleetOf(top);
  }
}

function fingerprint(): string {
  const hash = createHash('sha256');
  for (const name of readdirSync(join(top, '.skein/runs/1'), {
    recursive: true,
    encoding: 'utf8',
  }).toSorted()) {
    if (!/\.(db|pub|key)$/.test(name)) continue;
    hash.update(name).update(readFileSync(join(top, '.skein/runs/1', name)));
  }
  return hash.digest('hex');
}
