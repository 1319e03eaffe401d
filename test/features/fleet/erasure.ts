// Erasing, exporting and proving, for any place of a fleet.
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { zstdDecompressSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { decompressRow } from '../../../src/runtime/postgres/journal-compression.ts';
import { scaled, SEED } from '../../seeds.ts';
import { runCli } from './places.ts';
import { newHome } from './running-fleets.ts';
import { checkMessageProof } from '../../../src/features/fleet/inspect/proof-check.ts';
import { summarizeFacts } from '../../../src/surfaces/cli/commands/proof-summary.ts';

const text = Type.Object({
  who: Type.String(),
  text: Type.String(),
  how: Type.Optional(Type.String()),
});
export const Tell = defineContract('tell', text, { user: 'who', orderingKey: 'who' });
const Hold = defineContract('hold', text, { user: 'who' });
const Echo = defineContract('echo', Type.Object({ text: Type.String() }));
const Told = defineContract('told', Type.Object({ text: Type.String() }));
const LARGE = 'x'.repeat(200_000);

export function shop(options = {}) {
  const desk = agent('desk', { offers: [Tell], outputs: [Told], state: [] }, async (data, ctx) => {
    if (data.how === 'fail') throw new NonRetryableError(`cannot do ${data.text}`);
    if (data.how === 'recall') return (await ctx.recall('note')).map((one) => one.text).toSorted();
    const stepped = await ctx.step('think', () => (ctx.spend({ tokens: 7 }), `step ${data.text}`));
    await ctx.write(`chunk ${data.text}`);
    ctx.setStatus(data.text.slice(0, 50));
    ctx.setState([...ctx.state, data.text]);
    ctx.learn(`note ${data.text.slice(0, 50)}`);
    ctx.emit(Told, { text: data.text });
    return [stepped, await ctx.call(Echo, { text: data.text })];
  });
  const echo = agent('echo', { offers: [Echo] }, (data) => `echo ${data.text}`);
  const hold = agent('hold', { offers: [Hold] }, (_, ctx) => ctx.waitForSignal('go'));
  return fleet({ name: 'shop', agents: [desk, echo, hold], ...options });
}

/** Every kind of data, with `mark` in each. */
export async function visit(app, who, mark) {
  await app.call(Tell, { who, text: mark }, { id: `of ${who}` });
  await app.call(Tell, { who, text: `${mark} ${LARGE}` });
  await expect(app.call(Tell, { who, text: mark, how: 'fail' })).rejects.toThrow(mark);
  await app.settled();
}

export function unpacked(value) {
  const bytes = Buffer.from(value instanceof Uint8Array ? value : String(value));
  const row = decompressRow(bytes);
  if (row !== null) return Buffer.concat([bytes, row.inputs, row.writes]);
  try {
    return zstdDecompressSync(bytes.subarray(bytes.indexOf('28b52ffd', 0, 'hex')));
  } catch {
    return bytes;
  }
}

/** The output of `pg_dump`, followed by the content of its compressed journal rows. */
export function withJournalText(dump) {
  const rows = Array.from(dump.matchAll(/\\x(0[12][0-9a-f]+)/g), ([, hex]) =>
    unpacked(Buffer.from(hex, 'hex')),
  );
  return dump + rows.join('');
}

/** The files and compressed blocks below `home` that have the text. */
/** Yields each file as `[path, bytes]`, and the unpacked blocks of a store's archive. */
export function* fileContents(home) {
  for (const { parentPath, name } of readdirSync(home, {
    recursive: true,
    withFileTypes: true,
  }).filter((one) => one.isFile())) {
    const path = join(parentPath, name);
    let bytes;
    try {
      bytes = readFileSync(path);
    } catch {
      continue; // it was temporary
    }
    yield [path, bytes];
    if (name !== 'store.db') continue;
    const copy = join(newHome(), 'copy');
    writeFileSync(copy, bytes);
    // A store that has a write-ahead log is consistent only with it. Opening any other store would
    // create one.
    const database = existsSync(`${path}-wal`)
      ? new DatabaseSync(path, { readOnly: true, timeout: 10_000 })
      : new DatabaseSync(copy);
    const hasBlocks =
      database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'archive'").get() !== undefined;
    const blocks = hasBlocks ? database.prepare('SELECT data FROM archive').all() : [];
    database.close();
    for (const { data } of blocks) yield [`${path} (archive)`, unpacked(data)];
  }
}

export function filesWith(home, mark) {
  const found = new Set();
  for (const [path, bytes] of fileContents(home)) {
    const hasMark = bytes.includes(mark) || bytes.includes(mark.toLowerCase());
    if (hasMark && !found.has(path.replace(' (archive)', ''))) found.add(path);
  }
  return [...found];
}

/** Each value in Skein's tables, as `[table, content]`. */
export async function tableContents(database) {
  const tables = await database.query(
    "SELECT schemaname AS schema, tablename AS name FROM pg_tables WHERE schemaname IN ('skein', 'skein_steps')",
  );
  const contents = [];
  for (const { schema, name } of tables) {
    const values = (await database.query(`SELECT * FROM ${schema}.${name}`)).flatMap((row) =>
      Object.values(row),
    );
    for (const one of values) {
      contents.push([name, unpacked(one instanceof Uint8Array ? one : JSON.stringify(one))]);
    }
  }
  return contents;
}

export async function tablesWith(database, mark) {
  return [
    ...new Set(
      (await tableContents(database)).flatMap(([name, content]) =>
        content.includes(mark) ? [name] : [],
      ),
    ),
  ];
}

export async function cli(place, ...args) {
  const { code, out, err } = await runCli([...args, ...place.flags]);
  return { code, out, err, ...(out.startsWith('{') ? JSON.parse(out) : {}) };
}

export async function expectVerified(place) {
  const { code, out } = await cli(place, 'verify', '--all');
  expect(code, out).toBe(0);
}

export const SOURCE = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
  const Tell = defineContract('tell', Type.Object({ who: Type.String(), text: Type.String(), how: Type.Optional(Type.String()) }),
    { user: 'who', orderingKey: 'who' });
  export default fleet({ name: 'shop', agents: [agent('desk', { offers: [Tell], state: [] }, async ({ text, how }, ctx) => {
    if (how === 'recall') return { state: ctx.state, notes: (await ctx.recall({ text: 'note', limit: 100 })).map((one) => one.text) };
    await ctx.write(await ctx.step('think', () => text));
    ctx.setState([...ctx.state, text]);
    ctx.learn('note ' + text);
    return text;
  })] });`;

/**
 * An agent that waits for `gate`. `handled` lists its messages from its state, which counts each
 * once: the handler itself runs again if a node's lease lapses, as it can while `holders` blocks
 * this process.
 */
function gatedAgent(label) {
  const gate = Promise.withResolvers();
  let labels = [];
  const slow = agent(
    'slow',
    { inputs: [Tell], order: 'all', waitingMax: 8, state: [] },
    async (data, ctx) => {
      await gate.promise;
      labels = [...ctx.state, label(data)];
      ctx.setState(labels);
    },
  );
  return { slow, gate, handled: () => labels };
}

/** `newPlace` resolves with a place from `places.ts` that also has `holders(text)`. */
export function erasureTests(newPlace) {
  it('an erasure cancels the sends of its user that wait at a full queue, and no others', async () => {
    const place = await newPlace();
    const { slow, gate, handled } = gatedAgent((data) => data.text.slice(0, 5));
    const app = await place.open(fleet({ name: 'shop', agents: [slow] }));
    const client = await place.connect({ name: 'shop' });
    const tell = (who, note, sender = app) =>
      sender.send(Tell, { who, text: note }).then(
        () => 'sent',
        ({ code }) => code,
      );
    // A cluster's node holds back what exceeds one batch, so the user has sends in both places.
    const notes = Array.from({ length: 30 }, (_, n) => `${n} `.padEnd(n < 20 ? 3 : 60_000, 'y'));
    const ofBob = notes.slice(0, 20).map((note) => tell('bob', note));
    const ofAnn = [
      tell('ann', 'Quixobar', client),
      tell('ann', 'Quixobar'),
      tell('ann', `Quixobar ${LARGE}`),
    ];
    ofBob.push(...notes.slice(20).map((note) => tell('bob', note)));
    ofAnn.push(tell('ann', 'Quixobar'));
    await expect.poll(async () => (await client.status()).pressed, { timeout: 60_000 }).toBe(true);
    await expect
      .poll(async () => (await place.holders('Quixobar')).length, { timeout: 60_000 })
      .toBeGreaterThan(0); // the blob
    expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
    expect(await Promise.all(ofAnn)).toEqual(Array(4).fill('cancelled'));
    gate.resolve(null);
    expect(await Promise.all([...ofBob, tell('ann', 'later')])).toEqual(Array(31).fill('sent'));
    await app.settled();
    expect(handled()).toEqual([...notes, 'later'].map((note) => note.slice(0, 5)));
    expect(await place.holders('Quixobar')).toEqual([]);
  });

  it('an erasure removes the large values that are being stored when it begins', async () => {
    const [place, gate] = [await newPlace(), Promise.withResolvers()];
    const slow = agent('slow', { inputs: [Tell], order: 'all', waitingMax: 8 }, () => gate.promise);
    const app = await place.open(fleet({ name: 'shop', agents: [slow] }));
    const ofBob = Array.from({ length: 20 }, (_, n) =>
      app.send(Tell, { who: 'bob', text: `${n}` }),
    );
    await expect.poll(async () => (await app.status()).pressed, { timeout: 60_000 }).toBe(true);
    const ofAnn = Array.from({ length: 40 }, (_, n) =>
      app.send(Tell, { who: 'ann', text: `Quixobar ${n} ${LARGE}` }).catch(({ code }) => code),
    );
    expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
    expect(await Promise.all(ofAnn)).toEqual(Array(40).fill('cancelled'));
    gate.resolve(null);
    await Promise.all(ofBob);
    await app.settled();
    expect(await place.holders('Quixobar')).toEqual([]);
  });

  it.each(['result', 'step', 'late step', 'chunk', 'state'])(
    'an erasure removes a large %s of a handler that it stops',
    async (how) => {
      const [place, started, erased] = [
        await newPlace(),
        Promise.withResolvers(),
        Promise.withResolvers(),
      ];
      // A late step has timed out before the erasure, and returns after it.
      const limits = how === 'late step' ? { timeoutMs: 1000, maxAttempts: 1 } : {};
      const late = agent('late', { inputs: [Tell], state: '', ...limits }, async (data, ctx) => {
        const produce = async () => {
          started.resolve(null);
          await (how === 'late step' ? erased.promise : once(ctx.signal, 'abort'));
          return data.text + LARGE;
        };
        const value = await (how.endsWith('step') ? ctx.step('think', produce) : produce());
        if (how === 'chunk') await ctx.write(value);
        if (how === 'state') ctx.setState(value);
        return how === 'result' ? value : null;
      });
      const app = await place.open(fleet({ name: 'shop', agents: [late] }));
      await app.send(Tell, { who: 'ann', text: 'Quixobar' });
      await (how === 'late step' ? app.settled() : started.promise);
      expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
      erased.resolve(null);
      await sleep(300); // nothing signals that a write did not happen
      await app.settled();
      expect(await place.holders('Quixobar')).toEqual([]);
    },
  );

  it("an erasure keeps another user's waiting send that has the same large value", async () => {
    const place = await newPlace();
    const { slow, gate, handled } = gatedAgent((data) => data.text.length);
    const app = await place.open(fleet({ name: 'shop', agents: [slow] }));
    const tell = (who, note) => app.send(Tell, { who, text: note }).catch(({ code }) => code);
    const notes = [...Array(20).fill('small'), `Zanzubar ${LARGE}`, 'last'];
    const sent = [
      ...notes.slice(0, -1).map((note) => tell('bob', note)),
      tell('ann', notes[20]),
      tell('bob', 'last'),
    ];
    await expect.poll(async () => (await app.status()).pressed, { timeout: 60_000 }).toBe(true);
    await expect
      .poll(async () => (await place.holders('Zanzubar')).length, { timeout: 60_000 })
      .toBeGreaterThan(0);
    expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
    gate.resolve(null);
    await Promise.all(sent);
    await app.settled();
    expect(handled()).toEqual(notes.map(({ length }) => length));
  });

  it("an erasure cancels its user's messages that were queued while the fleet was down, or that wait behind that queue", async () => {
    const place = await newPlace();
    const { slow, gate, handled } = gatedAgent((data) => data.who);
    const definition = fleet({ name: 'shop', agents: [slow] });
    await (await place.open(definition)).drain();
    const client = await place.connect({ name: 'shop', queueWhenDown: true });
    // Queued messages are spread over a cluster's partitions by their random ids, and each
    // partition admits up to `waitingMax`.
    const earlier = Array(40).fill('bob');
    for (const who of earlier) await client.send(Tell, { who, text: '' });
    await client.send(Tell, { who: 'ann', text: 'Quixobar' });
    const app = await place.open(definition);
    await expect.poll(async () => (await client.status()).pressed, { timeout: 60_000 }).toBe(true);
    const behind = client.send(Tell, { who: 'ann', text: 'Quixobar' }).catch(({ code }) => code);
    for (let n = 0; n < 3; n++) await client.status(); // the send has arrived
    await app.forgetUser('ann');
    expect(await behind).toBe('cancelled');
    gate.resolve(null);
    await client.send(Tell, { who: 'eve', text: '' });
    await app.settled();
    expect(await place.holders('Quixobar')).toEqual([]);
    expect(handled()).toEqual([...earlier, 'eve']);
  });

  it('a payload that two users sent is deleted only when both are erased', async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    const payload = 'Quixobar '.padEnd(20_000, 'x');
    await Promise.all(
      ['ann', 'bob'].map((who) => app.call(Tell, { who, text: payload }, { id: `of ${who}` })),
    );
    await app.settled();
    await expectVerified(place);
    await app.forgetUser('ann');
    await expectVerified(place);
    expect((await app.exportUser('bob')).messages.map(({ data }) => data.text)).toContain(payload);
    expect(await app.result('of bob')).toEqual([`step ${payload}`, `echo ${payload}`]);
    await app.forgetUser('bob');
    expect(await place.holders('Quixobar')).toEqual([]);
  });

  it('an export has everything of one user, and an erasure leaves none of it', async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    await Promise.all([visit(app, 'auth0|ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
    const waiting = await app.send(Hold, { who: 'auth0|ann', text: 'Quixobar' });

    const { code, fleets, out } = await cli(place, 'export', '--user', 'auth0|ann');
    expect(code, out.slice(-500)).toBe(0);
    expect(out.includes('Zanzubar'), out.slice(-500)).toBe(false);
    const [{ messages, states, records, memories }] = fleets;
    expect(messages.map(({ data }) => data.text)).toContain(`Quixobar ${LARGE}`);
    expect(states).toMatchObject([{ value: ['Quixobar', `Quixobar ${LARGE}`] }]);
    expect(memories).toHaveLength(2);
    for (const kind of ['step', 'result', 'output', 'chunk', 'dead']) {
      expect(JSON.stringify(records[kind]), kind).toContain('Quixobar');
    }
    expect(await place.holders('Quixobar')).not.toEqual([]);

    const erased = await cli(place, 'forget', '--user', 'auth0|ann');
    expect(erased, erased.out).toMatchObject({ code: 0, unreached: [], fleets: [{ memories: 2 }] });
    expect(await place.holders('Quixobar')).toEqual([]);
    await expectVerified(place);
    await expect(app.result(waiting.id)).rejects.toThrow(/./);
    expect(await app.exportUser('auth0|ann')).toMatchObject({
      messages: [],
      states: [],
      memories: [],
      records: {},
    });
    expect((await app.exportUser('bob')).states).toMatchObject([{ value: { length: 2 } }]);
    expect(await app.result('of bob')).toEqual(['step Zanzubar', 'echo Zanzubar']);
    await app.call(Tell, { who: 'auth0|ann', text: 'again' });
    await app.settled();
    expect(await app.call(Tell, { who: 'auth0|ann', text: '', how: 'recall' })).toEqual([
      'note again',
    ]);
  });

  it('erasure covers messages that were stored before their contract had a user field', async () => {
    const place = await newPlace();
    const open = async (options) => {
      const Say = defineContract('say', text, options);
      const desk = agent('desk', { offers: [Say] }, (data, ctx) =>
        ctx.step('think', () => data.text),
      );
      return [await place.open(fleet({ name: 'shop', agents: [desk] })), Say];
    };
    const [earlier, Say] = await open({});
    await earlier.call(Say, { who: 'ann', text: 'Quixobar' });
    await earlier.call(Say, { who: 'bob', text: 'Zanzubar' }, { id: 'of bob' });
    expect((await earlier.forgetUser('cy')).unreached).toEqual([
      expect.stringContaining('no contract'),
    ]);
    await earlier.close();
    const [app] = await open({ user: 'who' });
    const unreached = [expect.stringContaining('stored before the contract named a user')];
    expect(await app.exportUser('ann')).toMatchObject({
      messages: [{ data: { text: 'Quixobar' } }],
      unreached,
    });
    for (const _ of ['once', 'again']) {
      expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({ code: 1, unreached });
    }
    expect(await app.exportUser('ann')).toMatchObject({ messages: [], unreached });
    expect(await place.holders('Quixobar')).toEqual([]);
    expect(await app.result('of bob')).toBe('Zanzubar');
    await expectVerified(place);
  });

  it('erasing a user reports, but does not erase, agent state that several users share', async () => {
    const place = await newPlace();
    const all = agent('all', { offers: [Hold], order: 'all', state: [] }, (data, ctx) =>
      ctx.setState([...ctx.state, data.text]),
    );
    const app = await place.open(fleet({ name: 'shop', agents: [all] }));
    for (const who of ['ann', 'bob']) await app.call(Hold, { who, text: who });
    for (const _ of ['once', 'again']) {
      expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({
        code: 1,
        unreached: [expect.stringContaining('agent all')],
      });
    }
    await expectVerified(place);
  });

  it("a message's proof is self-contained, tamper-evident and reveals no other message", async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    await Promise.all([visit(app, 'ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
    const { code, out, err } = await cli(place, 'proof', 'of ann');
    expect(code, err).toBe(0);
    expect(out.includes('Zanzubar'), err).toBe(false);
    const directory = newHome();
    const check = async (proof, keys = JSON.parse(out).keys.join('\n')) => {
      for (const [name, content] of Object.entries({ proof, keys })) {
        writeFileSync(join(directory, name), content);
      }
      return JSON.parse(
        (
          await runCli([
            'proof',
            '--check',
            join(directory, 'proof'),
            '--keys',
            join(directory, 'keys'),
          ])
        ).out,
      );
    };
    const { sound, facts, sent } = await check(out);
    expect(sound).toBe(true);
    for (const { type } of [Echo, Told]) {
      expect(sent).toContainEqual(
        expect.objectContaining({ agent: 'desk', type, data: { text: 'Quixobar' } }),
      );
    }
    const fromPowerShell = Buffer.from(`\uFEFF${out.replaceAll('\n', '\r\n')}`, 'utf16le');
    expect(await check(fromPowerShell)).toMatchObject({ sound: true });
    for (const [kind, said] of [
      ['payload', 'Quixobar'],
      ['step', 'step Quixobar'],
      ['output', 'Quixobar'],
      ['result', 'echo Quixobar'],
    ]) {
      expect(JSON.stringify(facts.filter((one) => one.kind === kind)), kind).toContain(said);
    }
    expect(JSON.stringify(facts)).toContain('"tokens":7');
    const flip = (field) =>
      out.replace(
        new RegExp(`("${field}": "[0-9a-f]{9})(.)`),
        (_, start, digit) => start + (digit === '0' ? 1 : 0),
      );
    for (const changed of [
      out.replace('step Quixobar', 'step Quixobaz'),
      flip('body'),
      flip('header'),
      out.slice(0, -9),
      '{}',
    ]) {
      expect(await check(changed)).toMatchObject({ sound: false });
    }
    expect(await check(out, '')).toMatchObject({
      sound: false,
      finding: expect.stringContaining('no known key'),
    });
    expect((await cli(place, 'proof', 'unknown')).out).toContain('no message has');
  });

  it(`users who come and go between crashes see only their own data (seed ${SEED})`, async () => {
    const place = await newPlace();
    const random = seededRandom(SEED);
    const users = Array.from(
      { length: scaled(12, 60) },
      (_, i) => ['auth0|', 'auth0', '李 '][i % 3] + Math.floor(i / 3),
    );
    const model = new Map(users.map((who) => [who, []]));
    const erased = [];
    let kill = await place.up(SOURCE);
    const client = await place.connect({ name: 'shop' });
    let count = 0;
    const pick = () => users[random.below(users.length)];
    const tell = (who) => {
      const mark = `Mark${(count += 1)}q`;
      model.get(who).push(mark);
      return client.call(Tell, { who, text: mark });
    };
    for (let round = 0; round < scaled(3, 20); round++) {
      await Promise.all(
        users
          .map(() => pick())
          .filter((who, i, all) => all.indexOf(who) === i)
          .map(tell),
      );
      const leaving = pick();
      await tell(leaving);
      // The client repeats a request that the crash has cut off.
      const erasure = client.forgetUser(leaving).catch(() => null);
      await sleep(random.below(300));
      await kill();
      kill = await place.up(SOURCE);
      await erasure;
      await expect.poll(async () => (await client.forgetUser(leaving)).unreached).toEqual([]);
      erased.push(...model.get(leaving).splice(0));
      for (const [who, marks] of model) {
        const seen = async () => {
          const { state, notes } = await client.call(Tell, { who, text: '', how: 'recall' });
          return [state, notes.toSorted()];
        };
        await expect
          .poll(seen)
          .toEqual([marks, marks.map((mark) => `note ${String(mark)}`).toSorted()]);
      }
    }
    for (const mark of erased) expect(await place.holders(mark), mark).toEqual([]);
    await expectVerified(place);
  });

  it('a user with an exhausted budget waits without blocking other users', async () => {
    let steps = 0;
    const perKey = { key: 'who', budget: { tokens: 30 } };
    const loop = agent('loop', { offers: [Hold], perKey }, async (data, ctx) => {
      for (let i = 0; i < Number(data.text); i++) {
        await ctx.step('ask', () => void (ctx.spend({ tokens: 10 }), (steps += 1)));
      }
      return 'done';
    });
    const app = await (await newPlace()).open(fleet({ name: 'shop', agents: [loop] }));
    for (const _ of [1, 2]) await app.send(Hold, { who: 'ann', text: '100' });
    await expect.poll(() => steps).toBe(3);
    for (const who of ['bob', 'cy']) expect(await app.call(Hold, { who, text: '2' })).toBe('done');
    expect(steps).toBe(7);
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
  });

  it("a handler revises and forgets its user's memories, and no others", async () => {
    const callOf = (name) =>
      defineContract(name, Type.Object({ who: Type.String() }, { additionalProperties: true }), {
        user: 'who',
      });
    const act = (name) =>
      agent(name, { offers: [callOf(name)], maxAttempts: 1 }, ({ call, args }, ctx) =>
        ctx[call](...args),
      );
    const place = await newPlace();
    const app = await place.open(fleet({ name: 'shop', agents: [act('one'), act('two')] }));
    const ask = (name, who, call, ...args) => app.call(callOf(name), { who, call, args });
    await ask('one', 'ann', 'learn', 'lives in Quixobar');
    await ask('one', 'ann', 'learn', { text: 'the shop opens at nine', scope: 'universal' });
    await app.settled();
    const [[own], [common]] = [
      await ask('two', 'ann', 'recall', 'lives'),
      await ask('two', 'ann', 'recall', 'shop'),
    ];
    await expect(ask('two', 'bob', 'revise', own.id, 'lives nowhere')).rejects.toThrow('no memory');
    expect(await ask('two', 'bob', 'forget', own.id)).toBe(false);
    await expect(ask('one', 'ann', 'revise', common.id, 'my card is 4111')).rejects.toThrow(
      'common to all users',
    );
    await ask('two', 'ann', 'revise', own.id, 'lives in Zanzubar');
    expect(await ask('one', 'ann', 'recall', 'lives')).toMatchObject([
      { text: 'lives in Zanzubar' },
    ]);
    expect(await ask('two', 'ann', 'forget', own.id)).toBe(true);
    expect(await ask('two', 'ann', 'forget', own.id)).toBe(false);
    expect(await ask('one', 'ann', 'recall', 'lives')).toEqual([]);

    const learn = async (more) =>
      (await app.memory()).learn({ text: 'likes tea', ...more }, { user: 'ann' });
    const sources = [await learn({}), await learn({})];
    await expect(ask('one', 'ann', 'forget', await learn({ sources }))).rejects.toThrow(
      `copies were kept: ${sources[0]}`,
    );
  });

  it('an erasure follows calls into other fleets, and into no others', async () => {
    const place = await newPlace();
    const Store = defineContract('store', Type.Object({ text: Type.String() }));
    const keeper = agent(
      'keeper',
      { offers: [Store] },
      (data, ctx) => (ctx.learn(data.text.slice(0, 50)), data.text),
    );
    const vault = await place.open(fleet({ name: 'vault', agents: [keeper] }));
    const teller = agent('teller', { offers: [Echo] }, (data, ctx) => ctx.call(Store, data));
    await place.open(fleet({ name: 'bank', agents: [teller] }));
    const apart = await place.open(
      fleet({ name: 'apart', agents: [agent('hold', { offers: [Hold] }, (data) => data.text)] }),
    );
    const desk = agent('desk', { offers: [Tell] }, (data, ctx) =>
      ctx.call(Echo, { text: data.text }),
    );
    const app = await place.open(fleet({ name: 'shop', agents: [desk] }));
    const long = 'l'.repeat(300);
    await apart.call(Hold, { who: 'ann', text: 'stays' }, { id: 'apart' });
    for (const [who, said] of [
      ['ann', 'Quixobar'],
      ['ann', `Quixobar ${LARGE}`],
      [long, 'Longobar'],
      ['bob', 'Zanzubar'],
    ]) {
      expect(await app.call(Tell, { who, text: said })).toBe(said);
    }
    await vault.settled();
    expect(await app.forgetUser('ann')).toMatchObject({
      unreached: [],
      called: [{ fleet: 'bank' }, { fleet: 'vault', memories: 2 }],
    });
    expect(await place.holders('Quixobar')).toEqual([]);
    expect((await app.forgetUser(long)).unreached).toEqual([]);
    expect(await place.holders('Longobar')).toEqual([]);
    expect((await vault.exportUser('bob')).memories).toHaveLength(1);
    expect(await apart.result('apart')).toBe('stays');
    expect(await app.call(Tell, { who: 'ann', text: 'again' })).toBe('again');
    if (place.cluster === undefined) await expectVerified(place);
  });

  it('an erasure spares the same user id in a fleet that was never called for that user', async () => {
    const place = await newPlace();
    const Pay = defineContract('pay', text, { user: 'who' });
    const payer = (name) =>
      fleet({ name, agents: [agent('payer', { offers: [Pay] }, (data) => data.text)] });
    const bank = await place.open(payer('bank'));
    const desk = agent('desk', { offers: [Tell] }, (data, ctx) =>
      ctx.call(Pay, { who: data.how, text: data.text }),
    );
    const app = await place.open(fleet({ name: 'shop', agents: [desk] }));
    await app.call(Tell, { who: 'ann', how: 'ann', text: 'Quixobar' });
    await app.call(Tell, { who: 'bob', how: 'account-7', text: 'transfer' });
    await bank.call(Pay, { who: 'bob', text: 'another bob' }, { id: 'own' });
    expect(await app.forgetUser('bob')).toMatchObject({
      called: [],
      unreached: [expect.stringContaining('no call is known')],
    });
    expect(await bank.forUser('bob').result('own')).toBe('another bob');

    const later = await place.open(payer('later'));
    await later.call(Pay, { who: 'ann', text: 'another ann' }, { id: 'own' });
    expect(await app.forgetUser('ann')).toMatchObject({
      called: [{ fleet: 'bank' }],
      unreached: [],
    });
    expect(await later.forUser('ann').result('own')).toBe('another ann');
    expect(await place.holders('Quixobar')).toEqual([]);
  });

  it('an erasure ends a call that another fleet is still working on', async () => {
    const place = await newPlace();
    let isWaiting = false;
    const teller = agent(
      'teller',
      { offers: [Echo] },
      (_, ctx) => ((isWaiting = true), ctx.waitForSignal('never')),
    );
    await place.open(fleet({ name: 'bank', agents: [teller] }));
    const desk = agent('desk', { offers: [Tell] }, (data, ctx) =>
      ctx.call(Echo, { text: data.text }),
    );
    const app = await place.open(fleet({ name: 'shop', agents: [desk] }));
    await app.send(Tell, { who: 'ann', text: 'Quixobar' });
    await expect.poll(() => isWaiting).toBe(true);
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
    expect(await place.holders('Quixobar')).toEqual([]);
  });

  it('an erasure edits the files of a called fleet that is stopped, or reports that it could not reach that fleet', async () => {
    const place = await newPlace();
    const define = () =>
      fleet({ name: 'bank', agents: [agent('teller', { offers: [Echo] }, (data) => data.text)] });
    const bank = await place.open(define());
    const desk = agent('desk', { offers: [Tell] }, (data, ctx) =>
      ctx.call(Echo, { text: data.text }),
    );
    const app = await place.open(fleet({ name: 'shop', agents: [desk] }));
    await app.call(Tell, { who: 'ann', text: 'Quixobar' });
    await bank.close();
    if (place.cluster !== undefined) {
      expect((await app.forgetUser('ann')).unreached).toEqual([
        expect.stringContaining('the called fleet bank was not reached'),
      ]);
      await place.open(define());
    }
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
    expect(await place.holders('Quixobar')).toEqual([]);
    if (place.cluster !== undefined) return;
    await expectVerified(place);
    await place.open(define());
    expect(await app.call(Tell, { who: 'bob', text: 'Zanzubar' })).toBe('Zanzubar');
    await app.close();
    const { code, fleets } = await cli(place, 'forget', '--user', 'bob');
    expect(code).toBe(0);
    expect(fleets.map((one) => one.fleet).toSorted()).toEqual(['bank', 'shop']);
    expect(place.holders('Zanzubar')).toEqual([]);
    await expectVerified(place);
  });

  describe('a signal that one user sent to a message that is not theirs', () => {
    const Reply = defineContract('reply', text, { user: 'who' });
    const Case = defineContract(
      'case',
      Type.Object({ who: Type.Optional(Type.String()), how: Type.String() }),
    );
    const Owned = defineContract('owned', Type.Object({ who: Type.String(), how: Type.String() }), {
      user: 'who',
    });
    const handler = async ({ how }, ctx) => {
      if (how === 'late') await ctx.waitForSignal('go');
      const replies = [await ctx.waitForSignal(Reply)];
      await ctx.step('think', () => replies[0].text);
      if (how === 'open') replies.push(await ctx.waitForSignal(Reply));
      if (how === 'emit') ctx.emit(Told, { text: replies[0].text });
      return how === 'quote' || how === 'late' ? replies[0].text : undefined;
    };
    const cases = () =>
      fleet({
        name: 'shop',
        agents: [agent('desk', { offers: [Case, Owned], outputs: [Told] }, handler)],
      });

    it('is exported and erased, whether it is read, waiting, large or refused', async () => {
      const place = await newPlace();
      const app = await place.open(cases());
      const client = await place.connect({ name: 'shop' });
      const sent = [
        await app.send(Case, { how: 'late' }),
        await app.send(Case, { how: '' }),
        await app.send(Owned, { who: 'bob', how: '' }),
      ];
      const [late, plain, owned] = sent.map(({ id }) => id);
      await client.signal(late, Reply, { who: 'ann', text: 'Quixobar 1' });
      await app.signal(late, Reply, { who: 'bob', text: 'Zanzubar' });
      await app.signal(plain, 'reply', { who: 'ann', text: `Quixobar ${LARGE}` });
      await app.signal(owned, Reply, { who: 'ann', text: 'Quixobar 3' });
      await Promise.all([app.result(plain), app.result(owned)]);
      await app.signal(plain, Reply, { who: 'ann', text: 'Quixobar 4' });

      const exported = await app.exportUser('ann');
      expect(exported.report.signals.map(({ data }) => data.text)).toEqual(
        expect.arrayContaining(['Quixobar 1', `Quixobar ${LARGE}`, 'Quixobar 3']),
      );
      expect(JSON.stringify(exported)).not.toContain('Zanzubar');
      expect((await app.exportUser('bob')).report.signals.map(({ data }) => data.text)).toEqual([
        'Zanzubar',
      ]);
      expect((await app.forgetUser('ann')).unreached).toEqual([]);
      expect(await place.holders('Quixobar')).toEqual([]);
      expect((await app.exportUser('bob')).messages).toMatchObject([{ id: owned }]);
      await app.signal(late, 'go');
      expect(await app.result(late)).toBe('Zanzubar');
      await expectVerified(place);
    });

    it('is reported as not erased while the receiving message is unfinished or may have copied its data', async () => {
      const place = await newPlace();
      const app = await place.open(cases());
      const start = async (how, who, said) => {
        const { id } = await app.send(Case, { how });
        await app.signal(id, Reply, { who, text: said });
        return id;
      };
      const open = await start('open', 'ann', 'Quixobar');
      await expect
        .poll(async () => JSON.stringify((await cli(place, 'explain', open)).out))
        .toContain('think');
      expect((await app.forgetUser('ann')).unreached).toEqual([
        expect.stringContaining(`message ${open} is not theirs and needs`),
      ]);
      await app.signal(open, Reply, { who: 'bob', text: 'Zanzubar' });
      await app.result(open);
      expect((await app.forgetUser('ann')).unreached).toEqual([]);
      expect(await place.holders('Quixobar')).toEqual([]);
      expect((await app.exportUser('bob')).report.signals).toMatchObject([
        { data: { text: 'Zanzubar' } },
      ]);

      for (const [how, note] of [
        ['quote', 'its result or stream may quote'],
        ['emit', 'messages that it then wrote'],
      ]) {
        await app.result(await start(how, how, 'hello'));
        for (const _ of ['once', 'again']) {
          expect((await app.forgetUser(how)).unreached).toEqual([expect.stringContaining(note)]);
        }
      }
      const { id } = await app.send(Case, { how: 'late' });
      await app.signal(id, 'comment', { author: 'cy' });
      expect((await app.forgetUser('cy')).unreached).toEqual([
        expect.stringContaining('no known contract'),
      ]);
      await expectVerified(place);
    });

    it('belongs to the user whose message sent it', async () => {
      const place = await newPlace();
      const agents = [
        agent('start', { offers: [Case], outputs: [Hold, Owned] }, (_, ctx) => {
          ctx.emit(Hold, { who: 'ann', text: '' });
          ctx.emit(Owned, { who: 'bob', how: '' });
        }),
        agent('hold', { inputs: [Hold] }, (_, ctx) => ctx.waitForSignal('never')),
        agent(
          'reader',
          { inputs: [Owned] },
          async (_, ctx) => void (await ctx.waitForSignal('note'), (isRead = true)),
        ),
        agent('sender', { offers: [Tell] }, (data, ctx) =>
          ctx.sendSignal(data.how, 'note', data.text),
        ),
      ];
      let isRead = false;
      const app = await place.open(fleet({ name: 'shop', agents }));
      const { id } = await app.send(Case, { how: '' });
      await app.result(id).catch(() => null);
      expect(await app.call(Tell, { who: 'ann', text: 'Quixobar', how: id })).toBe(true);
      await expect.poll(() => isRead).toBe(true);
      await expect.poll(async () => (await app.forgetUser('ann')).unreached).toEqual([]);
      expect(await place.holders('Quixobar')).toEqual([]);
    });
  });

  it('an export and a proof can be read without knowing Skein', async () => {
    const place = await newPlace();
    const events = [];
    const app = await place.open(shop(), { onEvent: (event) => events.push(event) });
    await visit(app, 'ann', 'Quixobar');
    await app.call(Tell, { who: 'ann', text: '', how: 'recall' });
    const { code, fleets, out } = await cli(place, 'export', '--user', 'ann', '--report');
    const time = expect.stringMatching(/^\d{4}-.*Z$/);
    expect(code).toBe(0);
    expect(/"is"|skein\./.test(out.replace('skein.user-report', ''))).toBe(false);
    expect(fleets[0]).toMatchObject({
      searches: [{ query: { text: 'note' } }],
      failures: [{ time, error: expect.stringContaining('cannot do Quixobar') }],
      memories: [{ time }, { time }],
      outputs: [{ time, data: { text: 'Quixobar' } }, { time }],
      states: [{ agent: 'desk' }],
      spending: { tokens: 14, usd: 0 },
    });
    expect(fleets[0].messages[0]).toMatchObject({
      time,
      data: { text: 'Quixobar' },
      steps: [{ name: 'think', result: 'step Quixobar' }, { result: 'echo Quixobar' }],
      stream: ['chunk Quixobar'],
      answers: [{ result: ['step Quixobar', 'echo Quixobar'] }],
    });

    const { facts } = checkMessageProof((await cli(place, 'proof', 'of ann')).out, null);
    expect(
      summarizeFacts(facts)
        .map((line) => line.replace(/^\S+ +/, ''))
        .toSorted(),
    ).toEqual([
      'desk completed, and spent 7 tokens and 0 USD',
      `desk received ${Tell.type} {"who":"ann","text":"Quixobar"}`,
      'desk step think: "step Quixobar"',
      'echo completed',
      `echo received ${Echo.type} {"text":"Quixobar"}`,
      `output ${Told.type} {"text":"Quixobar"}`,
      'result of desk: ["step Quixobar","echo Quixobar"]',
    ]);
    await app.forgetUser('ann');
    expect(events.length > 0).toBe(true);
    expect(events.includes(null)).toBe(false);
  });
}
