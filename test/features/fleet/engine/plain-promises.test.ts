/**
 * Builds random handlers from plain promises, and runs each twice: without Skein and without
 * faults, and in a simulated fleet with failing services and crashes. Both must have the same
 * result and the same effects, each under one idempotency key.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { UnawaitedWork } from '../../../../src/features/fleet/engine/execution/unawaited.ts';
import { StepLog } from '../../../../src/features/fleet/engine/core/handlers/step-log.ts';
import { scaled } from '../../../seeds.ts';
import { limiter } from './limiter.ts';

const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const HOUR = 3_600_000;
const LEAVES = ['step', 'step', 'step', 'race', 'signal', 'lost signal', 'sleep'];
const NODES = [
  'sequence',
  'all',
  'allSettled',
  'limiter',
  'catch',
  'finally',
  'later',
  'unawaited',
  'step',
];

/**
 * Each node has a number. A program's result does not depend on timing, so that one run without
 * Skein gives the only right one.
 */
function generate(random) {
  let count = 0;
  const pick = (list) => list[random.below(list.length)];
  const node = (depth) => {
    const id = (count += 1);
    if (depth === 0) return { id, is: pick(LEAVES) };
    const parts = Array.from({ length: 2 + random.below(2) }, () => node(random.below(depth)));
    return { id, is: pick(NODES), parts, isDeclined: random.chance(0.4) };
  };
  return { id: 0, is: 'sequence', parts: [node(3), node(3)] };
}

/**
 * `io` has the operations: `step(effect)`, `sleep(ms)` and `signal(name)`. All steps have the same
 * name.
 */
async function evaluate({ id, is, parts = [], isDeclined }, io) {
  const run = (part) => evaluate(part, io);
  const decline = () => io.step(`declined ${id}`);
  switch (is) {
    case 'step':
      return io.step(`effect ${id}`);
    case 'sleep':
      return io.sleep(1000).then(() => 'slept');
    case 'race':
      return Promise.race([io.step(`effect ${id}`), io.sleep(1000 * HOUR)]);
    case 'signal':
      return Promise.race([io.signal(`early ${id}`), io.sleep(1000 * HOUR)]);
    case 'lost signal': {
      const first = await Promise.race([
        io.signal(`late ${id}`).then(String),
        io.step(`effect ${id}`).then(() => 'lost'),
      ]);
      await io.step(`ask for late ${id}`);
      return [first, await io.signal(`late ${id}`)];
    }
    case 'all':
      return Promise.all(parts.map(run));
    case 'allSettled': {
      const results = await Promise.allSettled([
        ...parts.map(run),
        ...(isDeclined ? [decline()] : []),
      ]);
      return results.map(({ value, reason }) => value ?? reason.message);
    }
    case 'limiter': {
      const limit = limiter(2);
      return Promise.all(parts.map((part) => limit(() => run(part))));
    }
    case 'catch':
      try {
        return [await run(parts[0]), isDeclined && (await decline())];
      } catch (error) {
        return [error.message, await run(parts[1])];
      }
    case 'finally':
      try {
        return await run(parts[0]);
      } finally {
        await run(parts[1]);
      }
    case 'later': {
      const early = io.step(`effect ${id}`);
      return [await run(parts[0]), await early];
    }
    case 'unawaited':
      void io
        .step(`effect ${id}`)
        .then(async () => [await io.step(`second ${id}`), await io.step(`third ${id}`)]);
      return run(parts[0]);
    default: {
      const results = [];
      for (const part of parts) results.push(await run(part));
      return results;
    }
  }
}

function perform(effect) {
  if (effect.startsWith('declined')) throw new NonRetryableError(effect);
  return `result of ${effect}`;
}

async function withoutSkein(program) {
  const [effects, signals, asked] = [new Set(), new Set(), new Set()];
  const never = new Promise(() => {});
  const result = await evaluate(program, {
    step: async (effect) => (
      effects.add(effect),
      asked.add(effect.replace('ask for ', '')),
      perform(effect)
    ),
    sleep: (ms) => (ms > HOUR ? never : Promise.resolve()),
    signal: (name) => (
      signals.add(name),
      name.startsWith('early') || asked.has(name) ? Promise.resolve(name) : never
    ),
  });
  await new Promise((resolve) => setImmediate(resolve));
  return { result, effects, signals };
}

/** Returns the promises that were broken. */
async function compare(seed) {
  const random = seededRandom(`promises/${seed}`);
  const program = generate(random);
  const expected = await withoutSkein(program);
  const [keys, owners, done, failures, violations] = [
    new Map(),
    new Map(),
    new Set(),
    new Map(),
    new Set(),
  ];

  const service = (effect, { idempotencyKey }) => {
    if ((keys.get(effect) ?? idempotencyKey) !== idempotencyKey) {
      violations.add('an effect has two keys');
    }
    if ((owners.get(idempotencyKey) ?? effect) !== effect) {
      violations.add('two effects share a key');
    }
    keys.set(effect, idempotencyKey);
    owners.set(idempotencyKey, effect);
    if ((failures.get(effect) ?? 0) < 3 && random.chance(0.3)) {
      failures.set(effect, (failures.get(effect) ?? 0) + 1);
      throw Object.assign(new Error('the service has failed'), {
        status: random.chance(0.5) ? 503 : 500,
      });
    }
    done.add(effect);
    return perform(effect);
  };
  const worker = agent('worker', { offers: [Job] }, (_, ctx) => {
    if (seed % 2 === 0) void ctx.signal; // so that it is replayed after each wait
    return evaluate(program, {
      step: (effect) => ctx.step('work', (step) => service(effect, step)),
      sleep: (ms) => ctx.sleep(ms),
      signal: (name) => ctx.waitForSignal(name),
    });
  });

  const faults = { crashes: 3, storageErrors: 1 };
  const [{ value }] = await simulateFleet(
    fleet({ name: 'test', agents: [worker] }),
    { seed, faults },
    async (app) => {
      const { id } = await app.send(Job, null);
      const unsent = new Set(expected.signals);
      for (let round = 0; round < 200 && (await app.isPending(id)); round++) {
        for (const name of unsent) {
          if (name.startsWith('late') && !done.has(`ask for ${String(name)}`)) continue;
          unsent.delete(name);
          await app.signal(id, name, name, name);
        }
        await app.advance(50 * 1.05 ** round);
      }
      return (await app.isPending(id)) ? 'open' : app.result(id).catch(({ message }) => message);
    },
  );

  if (JSON.stringify(value) !== JSON.stringify(expected.result)) {
    violations.add(`another result: ${JSON.stringify(value)}`);
  }
  if (done.symmetricDifference(expected.effects).size > 0) violations.add('other effects');
  return [...violations];
}

afterEach(() => void vi.restoreAllMocks());

it('a handler of plain promises has the result and the effects that it has without Skein', async ({
  annotate,
}) => {
  await annotate('each seed simulates a fleet');
  for (let seed = 1; seed <= scaled(40, 2000); seed++) {
    expect(await compare(seed), `seed ${seed}`).toEqual([]);
  }
}, 3_600_000);

// oxlint-disable-next-line typescript/unbound-method -- it is called with the object of the spy
const { add } = StepLog.prototype;

/** Each failure uses up many attempts. */
function addRepeatedly(entry) {
  add.call(this, entry);
  if (entry.is === 'paused') this.operations.get(entry.at).failures += 5;
}

it.for([
  ['other effects', () => vi.spyOn(UnawaitedWork.prototype, 'review').mockReturnValue(false)],
  ['another result', () => vi.spyOn(StepLog.prototype, 'add').mockImplementation(addRepeatedly)],
])(
  'the checker detects an injected bug that gives %s',
  async ([violation, plant], { annotate }) => {
    await annotate('each seed simulates a fleet');
    plant();
    const found = [];
    for (let seed = 1; seed <= 60 && !found.join().includes(violation); seed++) {
      found.push(...(await compare(seed)));
    }
    expect(found.join()).toContain(violation);
  },
);
