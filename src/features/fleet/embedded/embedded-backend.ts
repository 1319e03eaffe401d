/**
 * The `FleetBackend` for an embedded fleet, which runs in one process and stores its data in the
 * state directory (`home`). It opens the fleet's host and starts its schedules. If the fleet uses
 * them, it also opens its memory.
 */
import { existsSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { canonicalJson, InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { createStateDirectory } from '../../../runtime/embedded/state-directory.ts';
import {
  loadDataKey,
  encryptDirectory,
  hasPlainText,
} from '../../../runtime/embedded/store/encryption.ts';
import { stateOwner, statePrefix } from '../engine/core/index.ts';
import type { Flow } from '../engine/index.ts';
import { localMessageAccess } from '../engine/open.ts';
import type { BackendContext, FleetBackend } from '../backend.ts';
import { fileBacklog } from '../backlog/file.ts';
import { createChosenIdSender } from '../backlog/send.ts';
import { serveBacklog } from '../backlog/serve.ts';
import { recordPath } from '../cluster/node-record.ts';
import { CLUSTER_RULES } from '../cluster/options.ts';
import { encryptedFields } from '../cluster/security/fields.ts';
import { isKeySource } from '../../../runtime/embedded/crypto/master-key.ts';
import { CommandServer } from '../client/command-server.ts';
import { localProbe } from '../shards/probe.ts';
import { SavePositions } from '../core/index.ts';
import { findFleet } from '../client/connection.ts';
import { hostFlags } from '../flags/store.ts';
import { FleetHost } from './fleet-host.ts';
import { FleetMemory, limitedMemoryOptions } from '../memory/fleet-memory.ts';
import { DirectoryPeers } from './directory-peers.ts';
import { publishOffers } from './offers-file.ts';
import { FleetCalls } from '../partition/fleet-calls.ts';
import { renderFleetMetrics, fleetReadiness, storeFailures } from '../monitoring/metrics.ts';
import type { ConnectorMonitor, FleetVitals } from '../monitoring/vitals.ts';
import { memoryHost, partitionDirectory } from '../names.ts';
import { performAction } from '../schedules/actions.ts';
import { type ScheduleStore, scheduleVitals } from '../schedules/requests.ts';
import { runTimetable } from '../schedules/schedule-timer.ts';
import { keepIndexed } from '../search/background-index.ts';
import type { FleetDefinition, OpenFleetOptions } from '../types.ts';
import {
  applicationMethods,
  askOpenPartition,
  askOwnNode,
  finishErasures,
  serveTokens,
  tokenMethods,
  userFields,
  userMethods,
} from '../users/methods.ts';
import { refuseWhileAwaitingErasures } from '../users/erasure-wait.ts';
import type { Holders } from '../users/types.ts';

export async function embeddedBackend(context: BackendContext): Promise<FleetBackend> {
  const { definition, how: openOptions, telemetry, stopping, onFailed } = context;
  const { name } = definition;
  const { home } = openOptions;
  refuseClusterUse(name, home, openOptions);
  refuseWhileAwaitingErasures(home, name);
  // Fail early if the fleet is already running. Opening the flow's store would detect that too, but
  // only after a wait for the memory's store, which is opened first.
  const runningFleet = await findFleet(home, name, 0).catch(() => null);
  if (runningFleet !== null) {
    throw new StoreError('busy', `the fleet ${name} is running in process ${runningFleet.pid}`);
  }

  const directory = partitionDirectory(home, name, 0);
  setUpEncryption(definition, home, openOptions.security?.keySource);
  // Encrypt the data that was stored before encryption was turned on.
  if (hasPlainText(directory)) {
    for (const leftover of await (await import('./encrypt-stored.ts')).encryptStored(home, name)) {
      process.emitWarning(`the fleet ${name} is encrypted, but ${leftover}`, 'SkeinWarning');
    }
  }
  const host = new FleetHost(name, definition.outputs, stopping);
  const memory = new FleetMemory(home, name, limitedMemoryOptions(definition, host.client));
  const calls = new FleetCalls(new DirectoryPeers(home, name));
  let opened: Flow | null = null;
  let stopIndexing: (() => Promise<void>) | null = null;
  let stopExpiring: (() => Promise<void>) | null = null;
  return {
    mesh: { calls: host.client, clock: openOptions.clock },
    async start(mesh) {
      const flags = hostFlags(host.flow);
      const backlogFile = fileBacklog(home, name);
      const warn = (detail: string): void =>
        process.emitWarning(`the fleet ${name}: ${detail}`, 'SkeinWarning');
      // Everything that may hold an end user's data, for erasure and export.
      const holders = async (): Promise<Holders> => ({
        fleet: name,
        others: {
          offering: async (type) =>
            (await import('../users/stopped.ts')).findOfferers(home, name, type),
          ask: async (other, task) =>
            (await import('../users/stopped.ts')).askEmbeddedFleet(home, other, task),
        },
        partitions: [
          {
            name: `the fleet ${name}`,
            ask: async (task) => askOpenPartition((await host.flow).host, task),
          },
        ],
        nodes: [
          {
            name: `the memory of ${name}`,
            ask: async (task) => {
              const client = await host.client;
              const running = {
                senders: [await backlog, client.waitingSends],
                userBlobs: [client.userBlobs],
              };
              return askOwnNode(
                { home, fleet: name, directory, memories: [memory], ...running },
                task,
              );
            },
          },
        ],
        backlogs: [backlogFile],
        fields: userFields(definition),
        isCluster: false,
      });
      const users = userMethods(holders);
      const answerToken = serveTokens({ definition, directory, memory });
      // The backlog has the messages that clients queued while the fleet was down.
      const backlog = Promise.all([host.flow, host.client]).then(([flow, client]) =>
        serveBacklog(definition, {
          backlog: backlogFile,
          flow,
          access: localMessageAccess(client, () => flow.approvals()),
          submit: (input) => client.submit(input),
          warn,
          stopping: stopping.signal,
          isResponsible: () => true,
        }),
      );
      const schedules: ScheduleStore = {
        calls: host.client,
        list: (query) => host.schedules.list(query),
        async readState(agent, key) {
          const { owner } = stateOwner(agent, canonicalJson(key));
          return (await (await host.client).readStates(statePrefix(owner))).get(owner) ?? null;
        },
        perform: async (action) => performAction((await host.client).states, action),
      };
      const served = backlog.then(async (one) => ({
        ...(await host.flow),
        ...one.served,
        ...users,
        answerToken,
        schedules,
        memory: () => memory.open(),
      }));
      const shards = { home, ...localProbe(async (use) => use(await host.client)) };
      const callee = { definition, services: { flags, shards }, stopping: stopping.signal };
      const server = new CommandServer(callee, directory, served, host.log, mesh, flags);
      const { options, internals } = definition.compose({
        memory,
        remote: calls.until(stopping.signal),
        flags,
        mesh,
        shards,
        approvalSeed: () => answerToken({ op: 'approval-seed' }),
        sendQueued: createChosenIdSender(definition, async (input) =>
          (await host.client).submit(input),
        ),
        warn,
        hasTopics: openOptions.topics !== false,
      });
      const { embeddedStoreSize, freeDiskSpace } = await import('../monitoring/store-size.ts');
      const storeSize = embeddedStoreSize(home, name);
      const freeSpace = freeDiskSpace(home, name);
      let monitor: ConnectorMonitor | null = null;
      const vitals = async (): Promise<FleetVitals> => {
        const [connectors = [], storeBytes] = await Promise.all([
          monitor?.read(),
          storeSize.read(),
          freeSpace.read(),
        ]);
        return { connectors, storeBytes };
      };
      await memory.openIfStored();
      const flow = await host.open(
        { ...options, home, onFailed },
        {
          ...internals,
          encryptsOnly: loadDataKey(directory) === null ? [] : undefined,
          telemetry,
          commands: () => ({
            fleet: (request) => server.answer(request),
            vitals: async () => ({
              ok: true,
              value: { ...(await vitals()), ...(await scheduleVitals(definition, schedules)) },
            }),
          }),
        },
        openOptions.onEvent,
      );
      opened = flow;
      publishOffers(home, definition);
      telemetry.gauges(function* () {
        const bytes = storeSize.peek();
        const free = freeSpace.peek();
        if (bytes !== null) yield ['skein_store_bytes', bytes];
        if (free !== null) yield ['skein_store_free_bytes', free];
        yield* monitor?.gauges() ?? [];
      });
      void vitals(); // so that the gauges have values from the start
      stopIndexing = keepIndexed(home, name, join(directory, 'store.db'));
      // In the background, delete the stored `ctx.learn` requests that will never be learned.
      void memory.pending.sweep({ host: flow.host, stopping: stopping.signal });
      for (const detail of await finishErasures(name, directory, holders)) {
        warn(`an erasure is incomplete: ${detail}`);
      }
      if (definition.retention !== undefined) {
        stopExpiring = (await import('../retention/keep-expiring.ts')).keepRecordsExpiring(
          definition,
          {
            partitions: async () => [
              {
                store: await flow.host.erasable!(),
                expire: (request) => askOpenPartition(flow.host, { ...request, do: 'expire' }),
              },
            ],
            warn,
            stopping: stopping.signal,
          },
        );
      }
      const { migrateStandaloneShards } =
        await import('../../../migrations/features/fleet/shards/standalone-shards.ts');
      await migrateStandaloneShards({ definition, home, flow, states: shards, warn });
      for (const timetable of definition.timetables) {
        void runTimetable(flow, timetable, stopping.signal);
      }
      void host.schedules.run(await host.client, directory, stopping.signal);
      const servedBacklog = await backlog;
      telemetry.gauges(() => servedBacklog.gauges());
      await servedBacklog.start();
      return {
        answerToken,
        methods: {
          ...flow,
          ...(await backlog).methods,
          ...applicationMethods(users, (await backlog).methods),
          ...tokenMethods(answerToken),
          memory: () => memory.open(),
          async metrics() {
            await vitals();
            return renderFleetMetrics(
              flow,
              telemetry,
              memory.metrics(),
              storeFailures(flow.host.alerts).length > 0,
            );
          },
          readiness: () => fleetReadiness(flow, home, name, stopping.signal.aborted),
        },
        log: host.log,
        flags,
        schedules,
        directory,
        savePositions: (change) => flow.host.say(SavePositions, change),
        monitorConnectors(given) {
          monitor = given;
          void given.read();
        },
        drain: (timeoutMs) => host.drain(flow, { timeoutMs }),
      };
    },
    async close() {
      await Promise.all([opened?.close(), stopIndexing?.(), stopExpiring?.()]);
      host.log.wake();
      await memory.close();
    },
  };
}

/**
 * With a `keySource`, turns on encryption at rest for the fleet's directory. Without one, throws if
 * fields that the contracts mark as `encrypted` would be stored as plain text.
 */
function setUpEncryption(
  definition: FleetDefinition,
  home: string,
  keySource: string | undefined,
): void {
  const { name } = definition;
  const directory = partitionDirectory(home, name, 0);
  if (keySource === undefined) {
    const fields = encryptedFields(definition).join(', ');
    if (loadDataKey(directory) === null && fields !== '') {
      throw new SkeinError(
        'key-missing',
        `the fleet ${name} has encrypted fields (${fields}), and no key was given: pass security.keySource to open, or set SKEIN_ENCRYPTION_KEY for skein up. Create a key with: openssl rand -base64 32`,
      );
    }
    return;
  }
  if (typeof keySource !== 'string' || !isKeySource(keySource) || keySource.startsWith('vault:')) {
    throw new InvalidOptionError(
      `fleet ${name}: open: the key source of an embedded fleet must be env:NAME or file:PATH`,
    );
  }
  const hasData = [directory, join(home, 'memory', memoryHost(name))].some((path) =>
    existsSync(path),
  );
  createStateDirectory(home);
  encryptDirectory(
    directory,
    keySource.startsWith('file:') ? `file:${resolve(keySource.slice('file:'.length))}` : keySource,
    hasData,
  );
}

/**
 * Throws if cluster options are given without `store`, or if the state directory belongs to a
 * cluster node. A forgotten `store` must not start a second, empty fleet beside the cluster.
 */
function refuseClusterUse(name: string, home: string, openOptions: OpenFleetOptions): void {
  // `keySource` is the only security option that an embedded fleet accepts.
  const { keySource: _, ...security } = openOptions.security ?? {};
  const given: Readonly<Record<string, unknown>> = {
    ...openOptions,
    security: Object.keys(security)[0],
  };
  const option = Object.keys(CLUSTER_RULES).find((key) => given[key] !== undefined);
  if (option !== undefined) {
    throw new InvalidOptionError(
      `fleet ${name}: open: ${option} is for a cluster, and requires store`,
    );
  }
  const record = recordPath(home, name);
  if ((statSync(record, { throwIfNoEntry: false })?.size ?? 0) > 0) {
    throw new InvalidOptionError(
      `${home} is the home of a cluster node of the fleet ${name}: pass --store, or delete ${dirname(record)} to run a separate fleet here`,
    );
  }
}
