/**
 * The time of one `learnWithConsensus` beside that of a plain `learn` on the same member. The
 * members run in this process with separate state directories, and connect through three clustered
 * NATS servers on loopback. Needs `nats-server`.
 */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ConsensusGroup, type Memory, openMemory } from '../src/entry/index.ts';
import { NatsServer } from '../test/runtime/nats/server.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const ROUNDS = 30;
const ELECTION_MS = 5000;
const GROUPS = [
  ['paxos', 'Paxos', 3],
  ['raft', 'Raft', 3],
  ['pbft', 'PBFT', 4],
] as const;

export default async function consensusBench(): Promise<readonly Measurement[]> {
  const servers = await NatsServer.cluster(3);
  const root = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  try {
    await sleep(ELECTION_MS);
    const measurements: Measurement[] = [];
    for (const [protocol, name, size] of GROUPS) {
      const members = await openGroup(
        join(root, protocol),
        protocol,
        size,
        servers.map(({ url }) => url).join(','),
      );
      measurements.push(await measure(`${name}, ${size} members`, members[0]!));
      await closeAll(members);
    }
    return measurements;
  } finally {
    await Promise.all(servers.map((each) => each.stop()));
    rmSync(root, { recursive: true, force: true });
  }
}

async function openGroup(
  root: string,
  protocol: ConsensusGroup['protocol'],
  size: number,
  nats: string,
): Promise<Memory[]> {
  const places = Array.from({ length: size }, (_, i) => ({
    home: join(root, `${i}`),
    realm: protocol,
    agent: `agent:${protocol}/${i}`,
  }));
  const plain = await Promise.all(places.map((place) => openMemory(place)));
  const consensus = { protocol, members: plain.map(({ card }) => card) };
  await closeAll(plain);
  const members: Memory[] = [];
  for (const place of places) {
    if (members.length > 0) {
      copyFileSync(join(places[0]!.home, 'realm.seed'), join(place.home, 'realm.seed'));
    }
    members.push(await openMemory({ ...place, nats, consensus }));
  }
  return members;
}

async function measure(name: string, memory: Memory): Promise<Measurement> {
  await memory.learnWithConsensus({ text: 'the members are connected' }, { timeoutMs: 60_000 });
  const samples: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const fact = {
      text: `limit ${round} is 100`,
      subject: `limit ${round}`,
      relation: 'is',
      object: '100',
    };
    await sleep(150); // the last round's syncs end
    plain.push(await timed(() => memory.learn(fact)));
    samples.push(await timed(() => memory.learnWithConsensus(fact)));
  }
  return { name, unit: 'ms', samples, baseline: { name: 'plain `learn`', samples: plain } };
}

async function timed(run: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await run();
  return performance.now() - start;
}

function closeAll(memories: readonly Memory[]): Promise<unknown> {
  return Promise.all(memories.map((each) => each.close()));
}
