/**
 * The partitions of a fleet in this process, on SQLite, behind a link that loses, repeats and
 * delays requests by a seed.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { PartitionLink } from '../../../../src/features/fleet/partition/link.ts';
import { NodeLimits } from '../../../../src/features/fleet/partition/node-limits.ts';
import { openPartition, toFlowPlan } from '../../../../src/features/fleet/partition/open.ts';
import {
  dividePartitions,
  buildLayout,
} from '../../../../src/features/fleet/partition/placement.ts';
import { FleetRouter } from '../../../../src/features/fleet/partition/router.ts';
import { owningPartition } from '../../../../src/features/fleet/engine/core/index.ts';
import { SkeinError } from '../../../../src/core/kernel/index.ts';
import { fileBlobs, SqliteStore } from '../../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

/** `faults`: the share of requests that meet each kind of fault. */
export async function openPartitions(definition, { count = 3, seed = 1, faults = 0 } = {}) {
  const home = temporaryDirectory('partitions');
  const { name: fleet } = definition;
  const plans = definition.agents.map(({ plan }) => plan);
  const layout = buildLayout(fleet, plans, dividePartitions(fleet, plans, count));
  let state = seed;
  const random = () => (state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0) / 2 ** 32;
  const open = new Map();
  const notices = [];
  const events = [];
  const lost = () => new SkeinError('unreachable', 'lost', { retryable: true });
  const deliver = async (number, text) => {
    if (!open.has(number)) throw lost();
    return JSON.parse(JSON.stringify(await open.get(number).server.answer(JSON.parse(text))));
  };
  const ask = async (number, request) => {
    const text = JSON.stringify(request);
    if (random() < faults) throw lost();
    if (random() < faults) {
      setTimeout(() => void deliver(number, text).catch(() => {}), random() * 50);
    }
    const answer = await deliver(number, text);
    if (random() < faults) throw lost();
    return answer;
  };
  const link = new PartitionLink({
    fleet,
    count,
    ask,
    patienceMs: 600_000,
    onNotice: (detail) => notices.push(detail),
  });
  const limits = new NodeLimits(async () => 1);
  const compose = (code = definition) => code.compose({ memory: null, remote: null });
  const claimed = new Map();
  const claim = async (claims) =>
    claims.map(
      ({ type, key, partition }) =>
        claimed.get(type + key) ?? claimed.set(type + key, partition).get(type + key),
    );
  const router = new FleetRouter({
    link,
    layout,
    plan: toFlowPlan(compose()),
    claim,
    stopping: new AbortController().signal,
  });
  const backend = {
    blobs: fileBlobs(join(home, 'blobs')),
    store({ realm, host }) {
      mkdirSync(join(home, host), { recursive: true });
      return new SqliteStore({
        path: join(home, host, 'store.db'),
        realm,
        host,
        journal: 'contracts',
      });
    },
    committedAt: async () => 0,
  };
  const start = async (number, code) => {
    const onEvent = (event) => events.push({ ...event, partition: number });
    const place = {
      fleet,
      number,
      layout,
      link,
      limits,
      onEvent,
      previousHolder: 'died',
      options: { home },
      internals: {
        backend,
        cluster: {
          parts: (id, user) => router.access.parts(id, user),
          threads: (query, from) => router.access.threads(query, from),
        },
      },
    };
    open.set(number, await openPartition({ ...place, compose: () => compose(code) }));
  };
  const stop = async (number) => {
    const partition = open.get(number);
    open.delete(number);
    await partition?.close();
  };
  onTestFinished(async () => {
    link.close();
    await Promise.all(link.all.map(stop));
  });
  await Promise.all(link.all.map((number) => start(number)));
  const partitionOf = (key) =>
    owningPartition(layout, { name: '', order: 'key' }, JSON.stringify(key));
  return {
    ...router.methods,
    log: router.log,
    layout,
    notices,
    events,
    random,
    start,
    stop,
    /** An ordering key of this partition. */
    keyIn: (number) =>
      Array.from({ length: 100 }, (_, i) => `k${i}`).find((key) => partitionOf(key) === number),
    /** The records of one of the flow's tables, in all partitions. */
    records: async (table) =>
      (
        await Promise.all(
          [...open.values()].map(({ flow }) =>
            flow.host.read('flow', { table, prefix: '', limit: 100 }),
          ),
        )
      ).flat(),
  };
}
