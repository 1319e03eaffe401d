/**
 * Runs a user's scenario against their own fleet, in virtual time and under seeded faults. A
 * `World` is the simulation for one seed: it holds the fleet's process, and crashes and restarts
 * it.
 */
import {
  checkArgument,
  checkOptions,
  is,
  errorMessage,
  NonDeterminismError,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { flagValueRule } from '../engine/definition/flag.ts';
import { acceptSendOptions, toSendOptions } from '../engine/client/send-options.ts';
import { messageMethods } from '../engine/client/message-methods.ts';
import type { MessageAccess, OnBehalf, RetryOptions, SendOptions } from '../engine/index.ts';
import { userView } from '../engine/client/user-view.ts';
import { isFleet } from '../brand.ts';
import type { FleetDefinition } from '../types.ts';
import type { SimulatedProcess } from './process.ts';
import type { SimulatedFleet, SimulatedRun, SimulateOptions } from './types.ts';
import type { World } from './world.ts';

const ADVANCE_MS_MAX = 100 * 365 * 86_400_000;
const someFaults = is.shape({
  crashes: is.integer(0),
  duplicates: is.boolean,
  delays: is.boolean,
  storageErrors: is.integer(0),
});

/**
 * Runs `scenario` against the fleet's real handlers and policy, on a simulated store and clock.
 * Sleeps take no real time, and crashes, duplicates and delays are drawn from the seed. Handlers
 * really run, so replace their calls to outside services.
 *
 * @returns One entry for each seed.
 * @throws SkeinError with the code `scenario-failed` if the scenario throws, or if a replay of a
 *   handler differs: see `strictReplay`. Its message names the seed, and `cause` is the error.
 * @example
 * await simulateFleet(support, { seeds: 50 }, async (app) => {
 *   await app.send(Ticket, { id: 't1', text: 'the kettle leaks' });
 *   await app.settled();
 *   assert.equal((await app.outputs()).length, 1);
 * });
 */
export async function simulateFleet<T>(
  definition: FleetDefinition,
  options: SimulateOptions,
  scenario: (app: SimulatedFleet) => T | Promise<T>,
): Promise<readonly SimulatedRun<T>[]> {
  checkArgument(
    'simulateFleet',
    'definition',
    definition,
    is.rule('the result of fleet()', isFleet),
  );
  checkArgument('simulateFleet', 'scenario', scenario, is.function);
  checkOptions<SimulateOptions>('simulateFleet', options, {
    seed: is.integer(0),
    seeds: is.integer(1, 1_000_000),
    faults: options?.faults === false ? is.anything : someFaults,
    startAt: is.rule(
      'a valid Date after 1970',
      (value) => value instanceof Date && value.getTime() >= 0,
    ),
    flags: is.shape(
      Object.fromEntries(definition.flags.map((flag) => [flag.name, flagValueRule(flag)])),
    ),
    onCall: is.function,
    onMesh: is.function,
  });
  const { seed: first = 1, seeds = 1 } = options;
  // Loaded on use, because every program that imports the package root loads this file.
  const simulator = await import('./world.ts');
  const runs: SimulatedRun<T>[] = [];
  for (let seed = first; seed < first + seeds; seed++) {
    const world = new simulator.World(definition, seed, options);
    try {
      const scenarioResult = Promise.resolve(createSimulatedFleet(world)).then(scenario);
      const value = await world.scheduler.run(Promise.race([scenarioResult, world.failure]));
      const replayDifferences = [...world.replays.differences];
      const { failures } = world.replays;
      if (failures.size > 0) throw new NonDeterminismError([...failures].join('\n'));
      const run = {
        seed,
        value,
        crashes: world.crashes,
        duplicates: world.duplicates,
        elapsedMs: world.scheduler.timeline.now,
      };
      runs.push(replayDifferences.length === 0 ? run : { ...run, replayDifferences });
    } catch (cause) {
      const faults = `crashes: ${world.crashes}, duplicates: ${world.duplicates}`;
      throw new SkeinError(
        'scenario-failed',
        `seed ${seed} failed (${faults}): ${errorMessage(cause)}`,
        { cause },
      );
    } finally {
      await world.close();
    }
  }
  return runs;
}

/**
 * Builds the object through which a scenario uses the fleet. Each call advances virtual time until
 * it has a result. `world.attempt` repeats a call that a crash interrupted, and `world.deliver` may
 * also send it twice, to simulate a duplicate.
 */
function createSimulatedFleet(world: World): SimulatedFleet {
  const { scheduler } = world;
  type Client = SimulatedProcess['engine']['client'];
  const callFleet = <T>(what: string, call: (client: Client) => Promise<T>): Promise<T> =>
    scheduler.drive(
      `${what}()`,
      world.attempt(({ engine }) => call(engine.client)),
    );
  const deliver = <T>(what: string, call: (client: Client) => Promise<T>): Promise<T> =>
    scheduler.drive(
      `${what}()`,
      world.deliver(({ engine }) => call(engine.client)),
    );
  let keys = 0;
  const newKey = (): string => `simulated/${(keys += 1)}`;
  /**
   * Adds an idempotency key, since the simulation may repeat the call. A contract with an
   * idempotency field needs none.
   */
  const keyFor = (contract: Contract, how: string | SendOptions | undefined): SendOptions => {
    const { key, trace, options, isUserFixed } = acceptSendOptions(how, false);
    const needsKey = contract?.idempotencyField === null && options?.name === undefined;
    const onConflict = typeof how === 'object' ? how.onConflict : undefined;
    return {
      isUserFixed,
      onConflict,
      key: key ?? (needsKey ? newKey() : undefined),
      ...trace,
      ...toSendOptions(options),
    };
  };
  const rejectUnsupported = (): never => {
    throw new SkeinError('unsupported', 'a simulation signs its own approvals');
  };
  const access: MessageAccess = {
    parts: (id, user) => callFleet('describe', (client) => client.access.parts(id, user)),
    search: (query) => callFleet('find', (client) => client.access.search(query)),
    threads: (query, from) => callFleet('find', (client) => client.access.threads(query, from)),
    read: (cursor, stop) => callFleet('stream', (client) => client.access.read(cursor, stop)),
    deliver(to, name, data) {
      const key = newKey();
      return deliver('callback', (client) => client.access.deliver(to, name, data, key));
    },
    approvals: rejectUnsupported,
    decide: rejectUnsupported,
  };
  const handle: Record<keyof SimulatedFleet, unknown> = {
    ...messageMethods(access, rejectUnsupported),
    get now(): number {
      return world.now;
    },
    async send(contract: Contract, given: unknown, key?: string | SendOptions) {
      const data = contract.parse(given);
      const sendOptions = keyFor(contract, key);
      return deliver('send', (client) => client.send(contract, data, sendOptions));
    },
    async call(contract: Contract, given: unknown, key?: string | SendOptions) {
      const data = contract.parse(given);
      const sendOptions = keyFor(contract, key);
      return deliver('call', (client) => client.call(contract, data, sendOptions));
    },
    signal: (id: string, signal: string, data?: unknown, key = newKey(), by?: OnBehalf) =>
      deliver('signal', (client) => client.signal(id, signal, data, key, by)),
    forUser: (id: string) => userView(handle, id),
    result: (id: string) => callFleet('result', (client) => client.result(id)),
    isPending: (id: string) => callFleet('isPending', (client) => client.isPending(id)),
    cancel: (id: string) => callFleet('cancel', (client) => client.cancel(id)),
    settled: () => callFleet('settled', (client) => client.settled()),
    status: () => callFleet('status', (client) => client.status()),
    outputs: (after?: number, limit?: number) =>
      callFleet('outputs', (client) => client.outputs(after, limit)),
    deadLetters: (after?: string) =>
      callFleet('deadLetters', (client) => client.deadLetters(after)),
    retry(letter: string, options?: RetryOptions) {
      const key = newKey();
      return callFleet('retry', (client) => client.retry(letter, options, key));
    },
    approvals: () => callFleet('approvals', async () => world.approvals()),
    approve: (id: string) => scheduler.drive('approve()', world.decide(id, 'approve', '')),
    reject: (id: string, comment: string) =>
      scheduler.drive('reject()', world.decide(id, 'reject', comment)),
    async advance(ms: number) {
      checkArgument('advance', 'ms', ms, is.number(0, ADVANCE_MS_MAX));
      await scheduler.drive(
        'advance()',
        new Promise<void>((resolve) => void scheduler.timeline.after(Math.ceil(ms), resolve)),
      );
    },
    idle: () => scheduler.idle(),
    crash: () => world.crash(),
  };
  return handle as SimulatedFleet;
}
