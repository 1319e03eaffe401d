/** A retry from a step inside `ctx.map` or `ctx.race` repeats only what depends on that step. */
import { expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { embeddedPlace, runCli } from '../places.ts';

const Job = defineContract('job', Type.Object({}));
const byName = { key: (name) => name };

/**
 * Runs the handler until it is a dead letter, and retries it from each of `starts`. Steps whose
 * label is in `broken` fail in all rounds but the last. Returns the steps of each retry: `=` marks
 * a key that was used before, and `!` a second key for the step.
 */
async function retried(handler, broken, ...starts) {
  const [keys, ran] = [new Map(), []];
  let isBroken = true;
  const step = (ctx, name, label = name) =>
    ctx.step(name, ({ idempotencyKey }) => {
      const earlier = keys.get(label) ?? [];
      ran.push(label + (earlier.length === 0 ? '' : earlier.includes(idempotencyKey) ? '=' : '!'));
      keys.set(label, [...earlier, idempotencyKey]);
      if (isBroken && broken.includes(label)) throw new NonRetryableError('broken');
    });
  const definition = fleet({
    name: 'test',
    agents: [agent('work', { offers: [Job] }, (_, ctx) => handler(ctx, step))],
  });
  const [{ value }] = await simulateFleet(definition, { faults: false }, async (app) => {
    const { id } = await app.send(Job, {});
    await expect(app.result(id)).rejects.toThrow('broken');
    const rounds = [];
    for (const [index, from] of starts.entries()) {
      [ran.length, isBroken] = [0, index < starts.length - 1];
      await app.retry((await app.deadLetters())[0].key, { from });
      await app.settled();
      const error = await app.result(id).then(
        () => '',
        ({ message }) => (message.includes('broken') ? '' : message),
      );
      rounds.push(error || ran.toSorted((a, b) => a.localeCompare(b)).join(', '));
    }
    expect(await app.deadLetters()).toEqual([]);
    return rounds;
  });
  return value;
}

const orders = (concurrency, name) => async (ctx, step) => {
  await ctx.map(['a', 'b', 'c'], { ...byName, concurrency }, async (one, ctx) => {
    await step(ctx, name('reserve', one), `reserve ${one}`);
    await ctx.race({ late: ctx.sleep('1h'), never: ctx.waitForSignal('never') });
    await step(ctx, name('charge', one), `charge ${one}`);
  });
  await step(ctx, 'total');
  await step(ctx, 'mail');
};
const [own, shared] = [(name, one) => `${name} ${one}`, (name) => name];

it.each([1, 3])(
  'a retry from a step of one ctx.map item repeats only that item and the steps after the map, at a concurrency of %i',
  async (concurrency) => {
    expect(await retried(orders(concurrency, own), ['mail'], 'reserve a', 'charge b')).toEqual([
      'charge a!, mail!, reserve a!, total!',
      'charge b!, mail!, total!',
    ]);
  },
);

it("retries from a step of one ctx.map item keep the idempotency key of another item's failed step", async () => {
  expect(
    await retried(orders(3, own), ['charge a', 'charge b'], 'reserve a', 'reserve b', 'reserve c'),
  ).toEqual([
    'charge a!, charge b=, reserve a!',
    'charge a=, charge b!, reserve b!',
    'charge a=, charge b=, charge c!, mail, reserve c!, total',
  ]);
});

it('a retry from a step name that several ctx.map items share starts at the step of the item that failed', async () => {
  expect(await retried(orders(3, shared), ['charge b'], 'reserve')).toEqual([
    'charge b!, mail, reserve b!, total',
  ]);
});

it('a retry from a step name that several failed ctx.map items share is refused, and changes no idempotency key', async () => {
  expect(await retried(orders(3, shared), ['charge a', 'charge b'], 'reserve', undefined)).toEqual([
    expect.stringMatching(
      /2 items of ctx.map have a step "reserve"; give the number of one instead: #\d+, #\d+/,
    ),
    'charge a=, charge b=, mail, total',
  ]);
});

it('a retry from a step in a nested ctx.map repeats the later steps of the enclosing items, but no parallel work', async () => {
  const handler = async (ctx, step) => {
    const groups = ctx.map(['x', 'y'], byName, async (group, ctx) => {
      await ctx.map(['a', 'b'], byName, (one, ctx) =>
        ctx.sleep(1000).then(() => step(ctx, `charge ${group}${one}`)),
      );
      await step(ctx, `sum ${group}`);
    });
    const others = ctx.map(['z'], byName, (_, ctx) =>
      ctx.sleep('1h').then(() => step(ctx, 'beside')),
    );
    await Promise.all([groups, others]);
    await ctx.map(['a'], byName, (_, ctx) => step(ctx, 'after'));
    await step(ctx, 'mail');
  };
  expect(await retried(handler, ['mail'], 'charge xa')).toEqual([
    'after!, charge xa!, mail!, sum x!',
  ]);
});

it.each([
  ['first', 'first!, mail!'],
  ['second', 'mail!, second!'],
])(
  "keeps the idempotency keys of a race's other operations when a retry starts from the %s",
  async (from, expected) => {
    const handler = async (ctx, step) => {
      await ctx.race({ first: step(ctx, 'first'), second: step(ctx, 'second') });
      await step(ctx, 'mail');
    };
    const [ran] = await retried(handler, ['mail'], from);
    // A loser that had ended keeps its result, and one that had not runs again with its key.
    expect(ran.replace(', second=', '')).toBe(expected);
  },
);

it('skein dlq retry --from --dry-run lists the steps that would run again and those that would be kept', async ({
  annotate,
}) => {
  await annotate('opens a fleet and runs a command');
  const work = agent('work', { offers: [Job] }, async (_, ctx) => {
    await ctx.map(['a', 'b'], { ...byName, concurrency: 1 }, (one, ctx) => ctx.step(one, () => {}));
    throw new NonRetryableError('broken');
  });
  const place = embeddedPlace();
  const app = await place.open(fleet({ name: 'test', agents: [work] }));
  await expect(app.call(Job, {})).rejects.toThrow('broken');
  const [{ key }] = await app.deadLetters();
  const { out } = await runCli(['dlq', 'retry', key, '--from', 'a', '--dry-run', ...place.flags]);
  expect(out.replaceAll('\\', '')).toContain(
    'repeats "a" under new idempotency keys. It keeps "b".',
  );
});
