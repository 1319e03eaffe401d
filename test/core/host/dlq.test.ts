/**
 * `skein dlq` over a real store that nobody holds, and what its host does with it when it opens.
 */
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { readDeadLetterRecords, retryOrDropLetter } from '../../../src/platform/dead-letters.ts';
import { host as own } from '../../../src/core/contracts/index.ts';
import { INVALID_RECORD_TYPE, isInvalidRecord } from '../../../src/core/contracts/host.ts';
import { canonicalJson, type Id } from '../../../src/core/kernel/index.ts';
import type { Commit } from '../../../src/core/ports/index.ts';
import { makeEnvelope } from '../../../src/core/protocol/index.ts';
import { readJournal, SqliteStore, verifyLedger } from '../../../src/runtime/embedded/index.ts';
import { readStore } from '../../../src/runtime/embedded/store/reading.ts';
import type { Runs } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { fleetOf, skein } from '../../surfaces/cli/fake.ts';
import { Order, SmallWorld } from './world.ts';

const B = 'bbbbbbbbbbbb';
let directory = '';
beforeEach(() => {
  directory = temporaryDirectory('dlq');
});

/** A host with one letter, of a message that its actor could not bear. */
function poisoned(): { world: SmallWorld; letter: own.DeadLetter } {
  const world = new SmallWorld();
  const b = world.host(B);
  world.pass(10);
  b.react = () => {
    throw new Error('cannot yet');
  };
  const poison = world.say(b, Order, { to: B, account: 'x', n: 1 });
  for (let n = 0; n < 2; n++) {
    b.tell(poison);
    world.pass(20);
  }
  b.react = null;
  return { world, letter: b.letters()[0]! };
}

async function stored(...letters: own.DeadLetter[]): Promise<{ run: string; store: string }> {
  const path = join(directory, 'runs', '1', 'store.db');
  mkdirSync(dirname(path), { recursive: true });
  const store = new SqliteStore({ path, realm: 'test', host: B });
  await new Promise((resolve) => store.open(resolve));
  const record = { actor: own.HOST_ACTOR, table: own.DEAD_TABLE, version: 1 };
  const writes = letters.map((letter) => ({
    ...record,
    key: letter.key,
    value: canonicalJson(letter),
  }));
  const commit: Commit = { sequence: 1, writes, entries: [] };
  await new Promise((resolve) => store.commit(commit, resolve));
  await new Promise<void>((resolve) => store.close(resolve));
  return { run: '1', store: path };
}

it('a retry requested while the host is stopped goes through its admission checks at the next start', async () => {
  const { world, letter } = poisoned();
  const at = await stored(letter);
  expect(await retryOrDropLetter(at, letter.key, 'retry')).toEqual({ ok: true, value: 'noted' });
  const [noted] = readDeadLetterRecords(at.store);
  expect(noted).toEqual({ ...letter, retry: true });
  const b = world.hosts.get(B)!;
  for (const record of readStore(at.store).records) {
    b.records.set(`host/${record.table}/${record.key}`, record);
  }
  b.crash(1);
  world.pass(100);
  expect(b.letters()).toEqual([]);
  expect(b.handled).toEqual([letter.key.slice('in/'.length)]);
});

it('a retry that an earlier release recorded only in the dead letter is also redelivered', () => {
  const { world, letter } = poisoned();
  const b = world.hosts.get(B)!;
  const record = b.records.get(`host/dead/${letter.key}`)!;
  b.records.set(`host/dead/${letter.key}`, {
    ...record,
    value: canonicalJson({ ...letter, retry: true }),
  });
  expect(b.records.delete('host/dead-index/state')).toBe(true);
  b.crash(1);
  world.pass(100);
  expect(b.letters()).toEqual([]);
  expect(b.handled).toEqual([letter.key.slice('in/'.length)]);
});

it('a message that an actor dead-letters keeps its attempt history, and its retry goes to the same address within the actor', () => {
  const world = new SmallWorld();
  const b = world.host(B);
  world.pass(10);
  const tries = [{ at: 1, reason: 'timed-out', detail: 'slow' }] as const;
  b.react = (envelope, out, context) => {
    const letter = {
      ...envelope,
      id: context.nextId(),
      audience: `host:test/${B}/desk/till`,
      idempotencyKey: 'again',
    };
    if (envelope.audience !== letter.audience) {
      out.bury(letter, { reason: 'unavailable', detail: 'closed' }, tries);
    }
  };
  const order = world.say(b, Order, { to: B, account: 'x', n: 1 });
  expect(b.tell(order)).toEqual({ refusal: undefined, result: undefined });
  world.pass(20);
  const [letter] = b.letters();
  expect(letter).toMatchObject({
    kind: 'own',
    room: 'desk',
    reason: 'unavailable',
    triesTotal: 2,
    history: [tries[0], { detail: 'closed' }],
  });
  const retry = {
    id: 'e'.repeat(32) as Id,
    source: 'agent:test/a',
    time: world.now,
    subject: '',
    audience: `host:test/${B}`,
  };
  b.tell(makeEnvelope(own.RetryDead, { key: letter!.key }, retry));
  world.pass(20);
  expect(b.letters()).toEqual([]);
  expect(b.handled).toEqual([order.id, letter!.key.slice('own/'.length)]);
});

it('dropping a dead letter is recorded in the store and the ledger, and a missing one is reported', async () => {
  const at = await stored(poisoned().letter);
  const { key } = readDeadLetterRecords(at.store)[0]!;
  expect(await retryOrDropLetter(at, key, 'drop')).toEqual({ ok: true, value: 'dropped' });
  expect(readDeadLetterRecords(at.store)).toEqual([]);
  expect(verifyLedger(at.store)).toMatchObject({ sound: true, entries: 1 });
  expect(readJournal(at.store).at(-1)).toMatchObject({
    gaps: [],
    commits: [{ sequence: 1, inputs: [] }],
  });
  expect(await retryOrDropLetter(at, key, 'drop')).toMatchObject({
    ok: false,
    problem: { kind: 'refused' },
    isGone: true,
  });
});

it('skein dlq lists, shows, retries and drops dead letters by key suffix', async () => {
  const { letter } = poisoned();
  const { store } = await stored(letter);
  const fleet: Partial<Runs> = {
    home: directory,
    deadLetters: async () => ({ ok: true, value: readDeadLetterRecords(store) }),
  };
  const call = async (...words: string[]): Promise<{ code: number; out: string; err: string }> =>
    skein(['dlq', ...words, '--run', '1'], { world: fleetOf(fleet), env: { NO_COLOR: '1' } }).done;
  expect((await call()).out).toMatch(/1 dead letter\n +in\/\.\.\.000000000001 .*\n +corrupt/);
  const { out } = await skein(['dlq', '--run', '1'], { world: fleetOf(fleet), tty: 'none' }).done;
  expect(JSON.parse(out)).toMatchObject({
    schema: 'skein.dead-letters.v1',
    letters: [{ key: letter.key }],
  });
  expect((await call('show', '1')).out).toContain('cannot yet');
  expect((await call('retry', letter.key)).out).toContain('will be retried');
  expect(readDeadLetterRecords(store)).toMatchObject([{ retry: true }]);
  expect((await call('drop', '01')).code).toBe(0);
  expect(readDeadLetterRecords(store)).toEqual([]);
  expect(await call('retry', 'nothing')).toMatchObject({ code: 2 });
  expect(await call('retry')).toMatchObject({ code: 2 });
  expect(await call('eat')).toMatchObject({ code: 2 });
});

it('skein dlq accepts each key as listed, even when keys share a suffix', async () => {
  const { letter } = poisoned();
  // The first message of two hosts, and of another life of one of them.
  const keys = [`${B}00000001`, `${B}00000002`, 'aaaaaaaaaaaa00000001'].map(
    (life) => `in/${life}000000000001`,
  );
  await stored(...keys.map((key) => ({ ...letter, key })));
  const world = fleetOf({ home: directory });
  const call = (...words: string[]) =>
    skein(['dlq', ...words, '--run', '1'], { world, env: { NO_COLOR: '1' } }).done;
  const ends = Array.from((await call()).out.matchAll(/in\/\.\.\.(\w+)/g), ([, end]) => end!);
  const shown = await Promise.all(ends.map((end) => call('show', end)));
  expect(shown.map(({ out }) => out)).toEqual(
    keys.toSorted().map((key) => expect.stringContaining(key)),
  );
});

it('a dead letter that reports missing topic records does not count as an invalid record', () => {
  const gap = 'the source "orders" has a gap: records 1 to 2 were deleted';
  const isInvalid = (data, detail) =>
    isInvalidRecord({ type: INVALID_RECORD_TYPE, bytes: JSON.stringify({ data }), detail });
  expect(
    [gap, 'the fleet is halted'].map((detail) => isInvalid({ problem: gap, text: '' }, detail)),
  ).toEqual([false, false]);
  const invalid = {
    text: JSON.stringify({ problem: gap }),
    problem: 'record 3 is invalid: it has a gap: here',
  };
  expect([invalid, {}].map((data) => isInvalid(data, gap))).toEqual([true, true]);
});
