// Erasing, exporting and proving, for any place of a fleet.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { zstdDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/fleet.ts';
import { scaled, SEED } from '../../seeds.ts';
import { runCli } from './places.ts';
import { newHome } from './running-fleets.ts';
import { hostId } from '../../../src/platform/host-address.ts';

const text = Type.Object({ who: Type.String(), text: Type.String(), how: Type.Optional(Type.String()) });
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

function unpacked(value) {
  const bytes = Buffer.from(value instanceof Uint8Array ? value : String(value));
  try {
    return zstdDecompressSync(bytes.subarray(bytes.indexOf('28b52ffd', 0, 'hex')));
  } catch {
    return bytes;
  }
}

/** The files and compressed blocks below `home` that have the text. */
export function filesWith(home, mark) {
  const has = (bytes) => bytes.includes(mark) || bytes.includes(mark.toLowerCase());
  const files = readdirSync(home, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  return files.flatMap(({ parentPath, name }) => {
    const path = join(parentPath, name);
    let bytes;
    try {
      bytes = readFileSync(path);
    } catch {
      return []; // it was temporary
    }
    if (has(bytes)) return [path];
    if (name !== 'store.db') return [];
    const copy = join(newHome(), 'copy');
    writeFileSync(copy, bytes);
    const database = new DatabaseSync(copy);
    const hasBlocks = database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'archive'").get() !== undefined;
    const blocks = hasBlocks ? database.prepare('SELECT data FROM archive').all() : [];
    database.close();
    return blocks.some(({ data }) => has(unpacked(data))) ? [`${path} (archive)`] : [];
  });
}

export async function tablesWith(database, mark) {
  const tables = await database.query("SELECT tablename AS name FROM pg_tables WHERE schemaname = 'skein'");
  const found = [];
  for (const { name } of tables) {
    const values = (await database.query(`SELECT * FROM skein.${name}`)).flatMap((row) => Object.values(row));
    if (values.some((one) => unpacked(one instanceof Uint8Array ? one : JSON.stringify(one)).includes(mark))) found.push(name);
  }
  return found;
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

/** `newPlace` resolves with a place from `places.ts` that also has `holders(text)`. */
export function erasureTests(newPlace) {
  it('an export has everything of one user, and an erasure leaves none of it', async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    await Promise.all([visit(app, 'auth0|ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
    const waiting = await app.send(Hold, { who: 'auth0|ann', text: 'Quixobar' });

    const { code, fleets, out } = await cli(place, 'export', '--user', 'auth0|ann');
    expect([code, out.includes('Zanzubar')], out.slice(-500)).toEqual([0, false]);
    const [{ messages, states, records, memories }] = fleets;
    expect(messages.map(({ data }) => data.text)).toContain(`Quixobar ${LARGE}`);
    expect(states).toMatchObject([{ value: ['Quixobar', `Quixobar ${LARGE}`] }]);
    expect(memories).toHaveLength(2);
    for (const kind of ['step', 'result', 'output', 'chunk', 'dead'])
      expect(JSON.stringify(records[kind]), kind).toContain('Quixobar');
    expect(await place.holders('Quixobar')).not.toEqual([]);

    const erased = await cli(place, 'forget', '--user', 'auth0|ann');
    expect(erased, erased.out).toMatchObject({ code: 0, unreached: [], fleets: [{ memories: 2 }] });
    expect(await place.holders('Quixobar')).toEqual([]);
    await expectVerified(place);
    await expect(app.result(waiting.id)).rejects.toThrow(/./);
    expect(await app.exportUser('auth0|ann')).toMatchObject({ messages: [], states: [], memories: [], records: {} });
    expect((await app.exportUser('bob')).states).toMatchObject([{ value: { length: 2 } }]);
    expect(await app.result('of bob')).toEqual(['step Zanzubar', 'echo Zanzubar']);
    await app.call(Tell, { who: 'auth0|ann', text: 'again' });
    await app.settled();
    expect(await app.call(Tell, { who: 'auth0|ann', text: '', how: 'recall' })).toEqual(['note again']);
  });

  it('messages from before their contract named a user are erased and reported', async () => {
    const place = await newPlace();
    const open = async (options) => {
      const Say = defineContract('say', text, options);
      const desk = agent('desk', { offers: [Say] }, (data, ctx) => ctx.step('think', () => data.text));
      return [await place.open(fleet({ name: 'shop', agents: [desk] })), Say];
    };
    const [earlier, Say] = await open({});
    await earlier.call(Say, { who: 'ann', text: 'Quixobar' });
    await earlier.call(Say, { who: 'bob', text: 'Zanzubar' }, { id: 'of bob' });
    expect((await earlier.forgetUser('cy')).unreached).toEqual([expect.stringContaining('no contract')]);
    await earlier.close();
    const [app] = await open({ user: 'who' });
    const unreached = [expect.stringContaining('stored before the contract named a user')];
    expect(await app.exportUser('ann')).toMatchObject({ messages: [{ data: { text: 'Quixobar' } }], unreached });
    for (const _ of ['once', 'again']) expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({ code: 1, unreached });
    expect(await app.exportUser('ann')).toMatchObject({ messages: [], unreached });
    expect(await place.holders('Quixobar')).toEqual([]);
    expect(await app.result('of bob')).toBe('Zanzubar');
    await expectVerified(place);
  });

  it('a state that users share is reported and not erased', async () => {
    const place = await newPlace();
    const all = agent('all', { offers: [Hold], order: 'all', state: [] }, (data, ctx) => ctx.setState([...ctx.state, data.text]));
    const app = await place.open(fleet({ name: 'shop', agents: [all] }));
    for (const who of ['ann', 'bob']) await app.call(Hold, { who, text: who });
    for (const _ of ['once', 'again'])
      expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({
        code: 1,
        unreached: [expect.stringContaining('agent all')],
      });
    await expectVerified(place);
  });

  it('a proof holds by itself, shows no other message, and fails after any change', async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    await Promise.all([visit(app, 'ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
    const { code, out, err } = await cli(place, 'proof', 'of ann');
    expect([code, out.includes('Zanzubar')], err).toEqual([0, false]);
    const directory = newHome();
    const check = async (proof, keys = JSON.parse(out).keys.join('\n')) => {
      for (const [name, content] of Object.entries({ proof, keys })) writeFileSync(join(directory, name), content);
      return JSON.parse((await runCli(['proof', '--check', join(directory, 'proof'), '--keys', join(directory, 'keys')])).out);
    };
    const { sound, facts, sent } = await check(out);
    expect(sound).toBe(true);
    for (const { type } of [Echo, Told])
      expect(sent).toContainEqual(expect.objectContaining({ agent: 'desk', type, data: { text: 'Quixobar' } }));
    const fromPowerShell = Buffer.from(`\uFEFF${out.replaceAll('\n', '\r\n')}`, 'utf16le');
    expect(await check(fromPowerShell)).toMatchObject({ sound: true });
    for (const [kind, said] of [
      ['payload', 'Quixobar'],
      ['step', 'step Quixobar'],
      ['output', 'Quixobar'],
      ['result', 'echo Quixobar'],
    ])
      expect(JSON.stringify(facts.filter((one) => one.kind === kind)), kind).toContain(said);
    expect(JSON.stringify(facts)).toContain('"tokens":7');
    const flip = (field) =>
      out.replace(new RegExp(`("${field}": "[0-9a-f]{9})(.)`), (_, start, digit) => start + (digit === '0' ? 1 : 0));
    for (const changed of [out.replace('step Quixobar', 'step Quixobaz'), flip('body'), flip('header'), out.slice(0, -9), '{}'])
      expect(await check(changed)).toMatchObject({ sound: false });
    expect(await check(out, '')).toMatchObject({ sound: false, finding: expect.stringContaining('no known key') });
    expect((await cli(place, 'proof', 'unknown')).out).toContain('no message has');
  });

  it(`users who come and go between crashes see only their own data (seed ${SEED})`, async () => {
    const place = await newPlace();
    const random = seededRandom(SEED);
    const users = Array.from({ length: scaled(12, 60) }, (_, i) => ['auth0|', 'auth0', '李 '][i % 3] + Math.floor(i / 3));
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
        await expect.poll(seen).toEqual([marks, marks.map((mark) => `note ${String(mark)}`).toSorted()]);
      }
    }
    for (const mark of erased) expect(await place.holders(mark), mark).toEqual([]);
    await expectVerified(place);
  });

  it('a user at their budget waits, and others go on', async () => {
    let steps = 0;
    const perKey = { key: 'who', budget: { tokens: 30 } };
    const loop = agent('loop', { offers: [Hold], perKey }, async (data, ctx) => {
      for (let i = 0; i < Number(data.text); i++) await ctx.step('ask', () => void (ctx.spend({ tokens: 10 }), (steps += 1)));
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
      defineContract(name, Type.Object({ who: Type.String() }, { additionalProperties: true }), { user: 'who' });
    const act = (name) => agent(name, { offers: [callOf(name)], maxAttempts: 1 }, ({ call, args }, ctx) => ctx[call](...args));
    const place = await newPlace();
    const app = await place.open(fleet({ name: 'shop', agents: [act('one'), act('two')] }));
    const ask = (name, who, call, ...args) => app.call(callOf(name), { who, call, args });
    await ask('one', 'ann', 'learn', 'lives in Quixobar');
    await ask('one', 'ann', 'learn', { text: 'the shop opens at nine', scope: 'universal' });
    await app.settled();
    const [[own], [common]] = [await ask('two', 'ann', 'recall', 'lives'), await ask('two', 'ann', 'recall', 'shop')];
    await expect(ask('two', 'bob', 'revise', own.id, 'lives nowhere')).rejects.toThrow('no memory');
    expect(await ask('two', 'bob', 'forget', own.id)).toBe(false);
    await expect(ask('one', 'ann', 'revise', common.id, 'my card is 4111')).rejects.toThrow('common to all users');
    await ask('two', 'ann', 'revise', own.id, 'lives in Zanzubar');
    expect(await ask('one', 'ann', 'recall', 'lives')).toMatchObject([{ text: 'lives in Zanzubar' }]);
    expect([await ask('two', 'ann', 'forget', own.id), await ask('two', 'ann', 'forget', own.id)]).toEqual([true, false]);
    expect(await ask('one', 'ann', 'recall', 'lives')).toEqual([]);

    const learn = async (more) => (await app.memory()).learn({ text: 'likes tea', ...more }, { user: 'ann' });
    const sources = [await learn({}), await learn({})];
    await expect(ask('one', 'ann', 'forget', await learn({ sources }))).rejects.toThrow(`copies were kept: ${sources[0]}`);
  });

  it('the user follows a call to another fleet, which an erasure reports', async () => {
    const place = await newPlace();
    const teller = agent('teller', { offers: [Echo] }, (data, ctx) => (ctx.learn(data.text), ctx.message.user));
    const bank = await place.open(fleet({ name: 'bank', agents: [teller] }));
    const desk = agent('desk', { offers: [Tell] }, (data, ctx) => ctx.call(Echo, { text: data.text }));
    const app = await place.open(fleet({ name: 'shop', agents: [desk] }));
    expect(await app.call(Tell, { who: 'ann', text: 'Quixobar' })).toBe('ann');
    await bank.settled();
    expect((await app.forgetUser('ann')).unreached).toContainEqual(expect.stringContaining('called another fleet'));
    const unreached = place.cluster === undefined ? [expect.stringContaining('skein prune host/fleet/fleet-bank')] : [];
    expect(await bank.forgetUser('ann')).toMatchObject({ memories: 1, unreached });
    if (place.cluster !== undefined) return expect(await place.holders('Quixobar')).toEqual([]);
    const pruned = async () => {
      await cli(place, 'prune', 'host/fleet/fleet-bank', '--older-than', '1s');
      return (await bank.forgetUser('ann')).unreached;
    };
    await expect.poll(pruned, { interval: 1000 }).toEqual([]);
    expect((await app.forgetUser('ann')).unreached).toContainEqual(expect.stringContaining('the shard of shop'));
    expect(place.holders('Quixobar').filter((path) => !path.includes(hostId('fleet', 'fleet-shop')))).toEqual([]);
  });
}
