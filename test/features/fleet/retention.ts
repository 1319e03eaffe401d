// What a retention does to a fleet, for a state directory and for a cluster. `place.rows()` counts
// the rows of each table, and `place.moveOn()` ends what has a fixed limit of its own, such as the
// day of an idempotency key.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { userHash } from '../../../src/core/protocol/user-key.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { eventually } from '../../support/poll.ts';
import { cli, expectVerified } from './erasure.ts';
import { newHome } from './running-fleets.ts';

const POLLING = { timeout: 120_000, interval: 500 };

const schema = Type.Object({ who: Type.String(), how: Type.String() });
const Visit = defineContract('visit', schema, { user: 'who', orderingKey: 'who' });
const Seen = defineContract('seen', Type.Object({}));
const perKey = { concurrency: 1, budget: { tokens: 1000, perMs: 1000 } };
let isFixed = false;

const desk = agent(
  'desk',
  { offers: [Visit], outputs: [Seen], state: 0, perKey },
  async ({ how }, ctx) => {
    if (how === 'fail' && !isFixed) throw new NonRetryableError('broken');
    if (how === 'wait') await ctx.waitForSignal('go');
    if (how !== 'count') return ctx.state;
    await ctx.write(await ctx.step('think', () => 'text'));
    await ctx.sleep(1);
    ctx.spend({ tokens: 1 });
    ctx.setState(ctx.state + 1);
    ctx.emit(Seen, {});
    return ctx.state;
  },
);
const shop = (retention, more = {}) => fleet({ name: 'shop', agents: [desk], retention, ...more });
const visit = (app, who, how = 'count') => app.call(Visit, { who, how });

export function retentionTests(newPlace) {
  it('no table grows with the messages and users, and a saved checkpoint still verifies', async () => {
    const place = await newPlace();
    const app = await place.open(
      shop({ maxAgeMs: 1000, idleStateMs: 1000 }, { keepResultsMs: 1000 }),
    );
    const saved = join(newHome(), 'checkpoint');
    const round = async (name, count) => {
      await Promise.all(
        Array.from({ length: count }, (_, n) =>
          app.send(Visit, { who: `${name} ${n}`, how: 'count' }, { id: `${name}-${n}` }),
        ),
      );
      await app.settled();
      await place.moveOn();
    };
    await round('first', 5);
    await eventually(async () => {
      const { code, out } = await cli(place, 'verify', '--all', '--checkpoint');
      expect(code).toBe(0);
      writeFileSync(saved, out);
    }, POLLING);
    // Any table that kept one row for each message would exceed this. The ledger keeps a few rows
    // for each level of its tree.
    await round('second', 110);
    await eventually(async () => {
      const rows = await place.rows();
      expect(rows['record flow/outline']).toBeGreaterThan(0);
      expect(Object.entries(rows).filter(([, count]) => count > 100)).toEqual([]);
      for (const table of ['output', 'state', 'state-use', 'result', 'view', 'key-budget']) {
        expect(rows[`record flow/${table}`], table).toBeUndefined();
      }
      expect(rows['record flow/user']).toBeLessThan(10);
    }, POLLING);
    await app.close();
    const { code, out } = await cli(place, 'verify', '--all', '--against', saved);
    expect(code, out).toBe(0);
  });

  it('ledger checkpoints in reports and proofs still verify after old history is pruned', async () => {
    const place = await newPlace(1);
    const [ledger, table] = place.flags.includes('--store')
      ? ['shop', 'ledger_entry']
      : ['host/flow/shop', 'checkpoint'];
    const files = [];
    const work = async (retention) => {
      const app = await place.open(shop(retention));
      await Promise.all(['ann', 'bob', 'eve'].map((who) => visit(app, who)));
      return app;
    };
    const proof = async () => (await cli(place, 'verify', ledger, '--proof', '1')).checkpoint;
    for (const [flags, read] of [
      [['--all'], async () => (await cli(place, 'verify', '--all')).checkpoint],
      [[ledger], async () => (await cli(place, 'verify', ledger)).checkpoint],
      [[ledger], proof],
    ]) {
      await (await work()).close();
      const file = join(newHome(), 'checkpoint');
      writeFileSync(file, await read());
      files.push([...flags, '--against', file]);
    }
    // Nobody sees these checkpoints. The table shrinks only when the hashes under them are
    // collapsed.
    for (const _ of [1, 2, 3, 4]) await (await work()).close();
    const before = (await place.rows())[table];
    const app = await work({ maxAgeMs: 1000 });
    await eventually(async () => expect((await place.rows())[table]).toBeLessThan(before), POLLING);
    await app.close();
    for (const flags of files) {
      const { code, out } = await cli(place, 'verify', ...flags);
      expect(code, out).toBe(0);
    }
  });

  it('idle state expires, but not while its key has work or a dead letter', async () => {
    isFixed = false;
    const place = await newPlace();
    const before = await place.open(shop(undefined));
    await Promise.all(['idle', 'waiting', 'failed', 'delayed'].map((who) => visit(before, who)));
    const waiting = await before.send(Visit, { who: 'waiting', how: 'wait' });
    await before.send(Visit, { who: 'delayed', how: 'read' }, { delayMs: 3_600_000 });
    const failed = await before.send(Visit, { who: 'failed', how: 'fail' });
    await expect(before.result(failed.id)).rejects.toThrow('broken');
    await before.close();
    const app = await place.open(shop({ maxAgeMs: 3_600_000, idleStateMs: 1000 }));
    await eventually(
      async () => expect((await place.rows())['record flow/state']).toBe(3),
      POLLING,
    );
    await app.signal(waiting.id, 'go', null);
    expect(await app.result(waiting.id)).toBe(1);
    expect(await visit(app, 'idle', 'read')).toBe(0);
    expect(await visit(app, 'failed', 'read')).toBe(1);
    expect(await visit(app, 'delayed', 'read')).toBe(1);
    expect((await place.ledger()).filter((body) => body.includes('"expired"'))[0]).toMatch(
      /"agent":"desk","expired":\["[0-9a-f]{40}"\]/,
    );
    expect(await app.forgetUser('idle')).toMatchObject({ unreached: [] });
    expect(await place.journal()).not.toContain('idle\\"');
    await expectVerified(place);
  });

  it.each([[{ keepHashes: true }], [{}]])(
    'the ledger entry that records a completed erasure is never pruned, with the retention options %j',
    async (more) => {
      const place = await newPlace(1); // each partition ends its own part of an erasure
      const app = await place.open(shop({ maxAgeMs: 1000, ...more }));
      await visit(app, 'ann');
      await app.forgetUser('ann');
      await visit(app, 'bob');
      const count = async (text) =>
        (await place.ledger()).filter((body) => body.includes(text)).length;
      await eventually(async () => expect(await count('"agent":"desk"')).toBe(0), POLLING);
      expect(await count('"complete":true,"forgot"')).toBe(1);
      await expectVerified(place);
    },
  );

  it("a repeated erasure still reports state that may quote the user's signal", async () => {
    const Case = defineContract('case', Type.Object({ topic: Type.String() }), {
      orderingKey: 'topic',
    });
    const notes = agent('notes', { offers: [Case, Visit], state: '' }, async (_, ctx) => {
      ctx.setState((await ctx.waitForSignal(Visit)).how);
    });
    const place = await newPlace();
    const open = (more) =>
      place.open(fleet({ name: 'shop', agents: [notes], keepResultsMs: 1000, ...more }));
    const before = await open({});
    const { id } = await before.send(Case, { topic: 'a' });
    await before.signal(id, Visit, { who: 'ann', how: 'Quixobar' });
    await before.result(id);
    const note = expect.stringContaining('the state or messages that it then wrote');
    expect((await before.forgetUser('ann')).unreached).toContainEqual(note);
    await before.close();
    await place.moveOn();
    const app = await open({ retention: { maxAgeMs: 1000 } });
    await eventually(
      async () => expect(await place.userIndex()).not.toContain('/reader/'),
      POLLING,
    );
    expect((await app.forgetUser('ann')).unreached).toContainEqual(note);
  });

  it('state and the index entries that erasure needs are kept by default', async () => {
    const place = await newPlace();
    const app = await place.open(
      shop({ maxAgeMs: 1000 }, { keepResultsMs: 1000, keepOutputs: 100 }),
    );
    await Promise.all([visit(app, 'ann'), visit(app, 'bob', 'read')]);
    await app.settled();
    await place.moveOn();
    await eventually(
      async () => expect(await place.userIndex()).not.toContain(userHash('bob')),
      POLLING,
    );
    expect(await place.userIndex()).toContain(`user/${userHash('ann')}/message/`);
    expect(await visit(app, 'ann', 'read')).toBe(1);
    expect(await app.forgetUser('ann')).toMatchObject({ unreached: [] });
    expect(await place.rows()).not.toHaveProperty(['record flow/state']);
    expect(await place.rows()).not.toHaveProperty(['record flow/output']);
    await expectVerified(place);
  });
}
