/** Parallel code whose I/O outside steps ends in another order when the handler runs again. */
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';
import { limiter } from './limiter.ts';

const Job = defineContract('job', Type.Object({}));
const Charge = defineContract('charge', Type.Object({ n: Type.Integer() }));
const INTERRUPTIONS = ['a suspension', 'a failure', 'a crash'];
const REFUSED = /NonDeterminismError: .* follows I\/O outside a step/;
const RECEIPTS = ['receipt 0', 'receipt 1', 'receipt 2'];

const charges = {
  'one name': (ctx, n, charge) => ctx.step('charge', (step) => charge(n, step)),
  'a key': (ctx, n, charge) => ctx.step('charge', (step) => charge(n, step), { key: n }),
  'their own names': (ctx, n, charge) => ctx.step(`charge ${n}`, (step) => charge(n, step)),
  'a call': (ctx, n) => ctx.call(Charge, { n }),
  'a sleep first': async (ctx, n, charge) => (
    await ctx.sleep(1),
    ctx.step('charge', (step) => charge(n, step))
  ),
};

const range = (size) => Array.from({ length: size }, (_, n) => n);
/** `when`: where a worker takes its item, relative to its I/O. */
const pool =
  (size, when = 'after') =>
  (io, each) => {
    const queue = range(size);
    const work = async (worker) => {
      while (queue.length > 0) {
        await io(worker);
        const n = queue.shift();
        if (n === undefined) return;
        if (when === 'between') await io(2 * (2 - worker));
        await each(n);
      }
    };
    return Promise.all(range(3).map(work));
  };
const mapped = (io, each) => Promise.all(range(3).map(async (n) => (await io(n), each(n))));
const limited = (io, each, _ctx, limit = limiter(2)) =>
  Promise.all(range(3).map((n) => limit(async () => (await io(n), each(n)))));
const awaitedInTurn = async (io, each) => {
  for (const promise of range(3).map(async (n) => (await io(2 - n), each(n)))) await promise;
};

/**
 * Runs a handler whose I/O ends in the opposite order in every other run. It is interrupted at its
 * end, by a failure of the charge for item 1, or by a crash during that charge. Checks that no
 * effect was wrong, and returns the result or the error.
 */
async function interrupted(forAll, charging, how) {
  const [keys, owners, charged, wrong] = [new Map(), new Map(), [], []];
  let runs = 0;
  let crash;
  const charge = (n, { idempotencyKey }) => {
    if ((keys.get(n) ?? idempotencyKey) !== idempotencyKey) {
      wrong.push(`${n} is charged under another key`);
    }
    if ((owners.get(idempotencyKey) ?? n) !== n) {
      wrong.push(`${n} is charged under the key of another`);
    }
    const isFirst = n === 1 && !keys.has(n);
    keys.set(n, idempotencyKey);
    owners.set(idempotencyKey, n);
    if (isFirst && how === 'a failure') throw new Error('503');
    if (isFirst && how === 'a crash') return new Promise(() => void crash());
    charged.push(n);
    return `receipt ${n}`;
  };
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const isReversed = ++runs % 2 === 0;
    const io = async (branch) => {
      for (let turn = 0; turn <= 2 * (isReversed ? 4 - branch : branch); turn++) await nextTurn();
    };
    const results = [];
    void ctx.signal; // so that it is not kept in memory
    const each = async (n, own = ctx) => {
      const receipt = (results[n] = await charging(own, n, charge));
      await own.step(
        'mail',
        () => receipt === `receipt ${n}` || wrong.push(`${receipt} is mailed for ${n}`),
      );
    };
    await forAll((branch) => ctx.busy(io(branch)), each, ctx);
    if (how === 'a suspension') await ctx.sleep(1000);
    return results;
  });
  const bank = agent('bank', { offers: [Charge] }, ({ n }, ctx) => charge(n, ctx));
  const [{ value }] = await simulateFleet(
    fleet({ name: 'test', agents: [worker, bank] }),
    { faults: false },
    async (app) => {
      crash = () => setImmediate(() => app.crash());
      return app.result((await app.send(Job, {})).id).catch((error) => error.message);
    },
  );
  expect(wrong).toEqual([]);
  if (how !== 'a crash') expect(charged).toEqual([...new Set(charged)]);
  return value;
}

describe.each(INTERRUPTIONS)('after %s', (how) => {
  it.each(['a key', 'their own names'])(
    'the branches of Promise.all get their own results if the steps have %s',
    async (name) => {
      expect(await interrupted(mapped, charges[name], how)).toEqual(RECEIPTS);
    },
  );

  it('the tasks of a limiter get their own results if the steps have a key', async () => {
    expect(await interrupted(limited, charges['a key'], how)).toEqual(RECEIPTS);
  });

  it('the items of ctx.map get their own results', async () => {
    const items = (io, each, ctx) =>
      ctx.map(
        range(3),
        { key: String, concurrency: 2 },
        async (n, item) => (await io(n), each(n, item)),
      );
    expect(await interrupted(items, charges['one name'], how)).toEqual(RECEIPTS);
  });

  it('sequential code gets its own results', async () => {
    const loop = async (io, each) => {
      for (const n of range(3)) await io(n).then(() => each(n));
    };
    expect(await interrupted(loop, charges['one name'], how)).toEqual(RECEIPTS);
  });

  it('branches that start after the same I/O get their own results', async () => {
    const fanOut = async (io, each) => (await io(0), await mapped(async () => {}, each));
    expect(await interrupted(fanOut, charges['one name'], how)).toEqual(RECEIPTS);
  });

  it.each(['a key', 'their own names'])(
    'a pool that has swapped its items fails, if the steps have %s',
    async (name) => {
      for (const size of [3, 7]) {
        expect(await interrupted(pool(size), charges[name], how)).toMatch('NonDeterminismError');
      }
    },
  );
});

it('parallel calls after I/O get their own results, and a pool that has swapped them fails', async () => {
  expect(await interrupted(mapped, charges['a call'], 'a suspension')).toEqual(RECEIPTS);
  await expect(interrupted(pool(3), charges['a call'], 'a suspension')).rejects.toThrow(
    'with other data',
  );
});

const inItem = (io, each, ctx) =>
  ctx.map([0], { key: String }, (_, item) => mapped(io, (n) => each(n, item)));
it.each(
  Object.entries({
    'a pool with one item for each worker': pool(3),
    'a pool with more items': pool(7),
    'a pool that takes its items between two lookups': pool(3, 'between'),
    'Promise.all': mapped,
    'a limiter': limited,
    'promises that are awaited in turn': awaitedInTurn,
    'Promise.all inside an item of ctx.map': inItem,
  }),
)('steps of one name after I/O are refused in the first run, in %s', async (_, forAll) => {
  for (const name of ['one name', 'a sleep first']) {
    for (const how of ['nothing', ...INTERRUPTIONS]) {
      expect(await interrupted(forAll, charges[name], how)).toMatch(REFUSED);
    }
  }
});

it('the refusal names the line and the remedies', async () => {
  const error = await interrupted(limited, charges['one name'], 'nothing');
  expect(error).toMatch(/parallel-steps\.test\.ts:\d+: step "charge".*into a step.*key.*ctx\.map/);
});

it('retrying a dead letter from one step does not repeat a step that finished in parallel with it', async () => {
  const ran = [];
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    const [mailing, charged] = [Promise.withResolvers(), Promise.withResolvers()];
    const mail = async () => {
      await delay(1);
      await ctx.step('mail', async () => {
        ran.push('mail');
        mailing.resolve();
        await charged.promise;
        if (ran.length === 2) throw new NonRetryableError('bounced');
      });
    };
    const charge = async () => {
      await (ran.length === 0 ? mailing.promise : delay(1));
      await ctx.step('charge', () => void ran.push('charge'));
      charged.resolve();
    };
    await Promise.all([mail(), charge()]);
  });
  const flow = await flowHome().open({ agents: [worker] });
  const { id } = await flow.send(Job, {});
  await expect(flow.result(id)).rejects.toThrow('bounced');
  await flow.retry((await flow.deadLetters())[0].key, { from: 'mail' });
  await flow.result(id);
  expect(ran).toEqual(['mail', 'charge', 'mail']);
});
