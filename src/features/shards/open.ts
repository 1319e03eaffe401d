/**
 * Opens one shard: its actor on a host of its own, with the program's handlers as activities. Shards that use the same state
 * directory find each other, whether they run in one process or in many.
 */
import { setMaxListeners } from 'node:events';
import { resolve } from 'node:path';
import { fleet } from '../../core/contracts/index.ts';
import { errorMessage, StorageError } from '../../core/kernel/index.ts';
import type { HostCommands } from '../../platform/host-commands.ts';
import { openHost } from '../../platform/open-host.ts';
import type { ActivityIo } from '../../runtime/embedded/index.ts';
import { Activation } from './activation.ts';
import { Callbacks } from './callbacks.ts';
import { FLEET_TIMING } from './core/turn.ts';
import { FleetActor } from './core/fleet-actor.ts';
import { Helpers } from './autoscaling.ts';
import { standForLeader } from './leases.ts';
import { resolveShardSettings } from './options.ts';
import { Outcomes } from './outcomes.ts';
import { OpenShard } from './shard.ts';
import { SharedState } from './shared-state.ts';
import type { Shard, ShardOptions } from './types.ts';
import { Values } from './values.ts';
import { abortCancelled, runWork, type WorkContext } from './work.ts';

export type { Entity, NeedAnswer, NeedOptions, Shard, ShardOptions, ShardWork, WorkHandler } from './types.ts';

/**
 * Opens a shard: a durable worker that offers capabilities to the other shards of its state directory and can request theirs.
 *
 * @throws InvalidOptionError for an unknown or invalid option. Also rejects in the same cases as `openHost`.
 * @example
 * const shard = await openShard({ home: '.skein', name: 'clock', work: { now: () => Date.now() } });
 * const answer = await shard.need('now');
 * await shard.retire();
 */
export async function openShard(options: ShardOptions): Promise<Shard> {
  const settings = resolveShardSettings(options);
  const { realm, hostName, room, handlers, haltScopes } = settings;
  const { name, nats, role, onChange, onAlert, onActive } = options;
  const home = resolve(options.home);
  const { leaseMs } = { ...FLEET_TIMING, ...room.timing };
  const callbacks = new Callbacks(name, options.onError);
  const helpers = new Helpers(options, settings, openShard);
  // `values` stores large inputs and results in files, which works only if no peer is on another machine. `outcomes` and `state`
  // mirror the actor's committed requests and shared entities.
  const values = new Values(home, nats === undefined);
  const outcomes = new Outcomes();
  const state = new SharedState();
  if (onChange !== undefined) state.subscribe({}, (entity) => void callbacks.call('onChange', () => onChange(entity)));
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  // The abort controllers of the running handlers, by request id.
  const running = new Map<string, AbortController>();
  const retired = Promise.withResolvers<void>();
  // Resolves once the shard is fully built. The host's callbacks are created before that, so they wait for this promise.
  const opened = Promise.withResolvers<WorkContext>();

  const host = await openHost({
    realm,
    name: hostName,
    home,
    ...(nats === undefined ? {} : { nats }),
    scopes: haltScopes,
    // One commit thread serves all shards of this process.
    sharedThread: true,
    // Record digests of sent messages in the ledger, for `skein proof`.
    digestsSent: true,
    ...(options.retention === undefined ? {} : { retention: options.retention }),
    // On a full disk, reject messages until there is space, instead of stopping.
    waitsForSpace: true,
    rooms: [() => new FleetActor(room)],
    rules: [{ kind: 'effect', name: `${fleet.FLEET_ACTOR}.*` }],
    activities: {
      table: {
        [fleet.WORK_ACTIVITY]: async (call: fleet.WorkCall, io: ActivityIo) => runWork(call, io.signal, await opened.promise),
        [fleet.START_ACTIVITY]: async (call: fleet.StartCall) =>
          helpers.start(call, (await opened.promise).register, closing.signal),
      },
    },
    commands: () => shardCommands(opened.promise, callbacks),
    /** `loaded` is true if `writes` are the stored records that the actor has just loaded, rather than a new commit. */
    onCommitted(writes, loaded) {
      outcomes.apply(writes, loaded);
      state.apply(writes, loaded);
      abortCancelled(writes, running);
      // A reloaded actor has forgotten its mode, so send it again. A record in `ENDED_TABLE` means that it has retired.
      if (loaded) void opened.promise.then(({ activation }) => activation.announce());
      else if (writes.some(({ table, value }) => table === fleet.ENDED_TABLE && value !== null)) retired.resolve();
    },
    onAlert: (alert) => void callbacks.call('onAlert', () => onAlert?.(alert)),
    onFailed(cause) {
      void callbacks.report(new StorageError(`shard ${name} has stopped: ${errorMessage(cause)}`, { cause }));
      void opened.promise.then(({ shard }) => shard.close());
    },
  });

  // Decides whether the shard is active, halted or on standby, and tells the actor.
  let activation: Activation;
  try {
    activation = new Activation({
      host,
      home,
      haltScopes,
      role,
      leaseMs,
      onActive: (signal, roleFence) =>
        callbacks.call('onActive', async () => {
          try {
            await onActive?.({ shard, signal, roleFence });
          } catch (error) {
            if (!signal.aborted) throw error; // an abort makes awaited calls reject, which is not an error
          }
        }),
    });
  } catch (error) {
    await host.close();
    throw error;
  }
  host.bus.join(host.address, room.group);
  // Take part in the election of the shard that runs autoscaling.
  const resign = standForLeader(host, JSON.stringify([home, realm, nats]));
  const parts = { host, outcomes, state, values, activation, helpers, callbacks, closing, retired: retired.promise, resign };
  const shard: Shard = new OpenShard(name, parts);
  opened.resolve({
    shard,
    handlers,
    activation,
    state,
    values,
    register: host.register!,
    leaseMs,
    closed: closing.signal,
    running,
  });
  await activation.start();
  return shard;
}

/** Returns the handlers for the requests that `skein shards` sends over the host's command socket. */
function shardCommands(opened: Promise<WorkContext>, callbacks: Callbacks): HostCommands {
  return {
    async 'shard-status'() {
      const { shards: _shards, ...status } = await (await opened).shard.status();
      return { ok: true, status };
    },
    async 'shard-retire'({ reason }) {
      const { shard } = await opened;
      void callbacks.call('retiring', () => shard.retire(String(reason)));
      return { ok: true };
    },
  };
}
