/** The file that `skein shards init` writes. It imports only types from Skein, so it runs before the package is installed. */
export const STARTER_FILE = 'shards.mts';

export const STARTER: string = `// Three shards that watch this machine's disk. Replace the probe and the handlers with your own.
//   skein shards spawn shards.mts     starts each in a process of its own
//   skein shards status               shows them and the health graph
import { statfs } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Shard, ShardDefinition, ShardWork } from 'skein';

const FREE_PERCENT_MIN = Number(process.env['FREE_PERCENT_MIN'] ?? 10);
const PROBE_MS = 30_000;
const retention = { maxAgeMs: 30 * 24 * 3_600_000 }; // each shard deletes its history after 30 days

async function measureDisk() {
  const { bavail, blocks, bsize } = await statfs('.');
  return { freeBytes: bavail * bsize, wantedBytes: Math.ceil((blocks * bsize * FREE_PERCENT_MIN) / 100) };
}

/** Reports the disk's health if it has changed. */
async function probe(shard: Shard) {
  const { freeBytes, wantedBytes } = await measureDisk();
  const status = freeBytes < wantedBytes ? 'degraded' : 'healthy';
  if (shard.entity('disk')?.values['status'] !== status)
    await shard.reportHealth('disk', status, { scope: { domain: 'infrastructure' } });
  return status;
}

async function planCapacity() {
  const { freeBytes, wantedBytes } = await measureDisk();
  return { bytesToFree: Math.max(0, wantedBytes - freeBytes) };
}

/** Put your repair before the probe. */
async function heal({ shard }: ShardWork) {
  return { status: await probe(shard) };
}

const infrastructure: ShardDefinition = {
  name: 'infrastructure',
  retention,
  scope: { domain: 'infrastructure' },
  work: { self_healing: heal, capacity_planning: planCapacity },
  // Only the application shard may ask this one for a repair.
  peers: { application: { trust: 8, authorities: ['repair'] } },
  requires: { self_healing: { trust: 5, authority: 'repair' } },
  async onActive({ shard, signal }) {
    while (!signal.aborted) {
      await probe(shard);
      await sleep(PROBE_MS, null, { signal });
    }
  },
};

const application: ShardDefinition = {
  name: 'application',
  retention,
  scope: { domain: 'application' },
  work: {
    self_healing: heal,
    async ingestion({ shard, input }) {
      await shard.share('last-ingestion', { characters: JSON.stringify(input).length }, { scope: { domain: 'application' } });
    },
  },
  async onActive({ shard, signal }) {
    const respond = async () => {
      if (shard.entity('disk')?.values['status'] !== 'degraded') return;
      const plan = await shard.need('capacity_planning', null, { scope: { workload: 'preventive' }, signal });
      const repair = await shard.need('self_healing', plan, { entity: 'disk', scope: { domain: 'infrastructure' }, signal });
      console.log('the disk is degraded:', JSON.stringify({ plan, repair }));
    };
    signal.addEventListener('abort', shard.subscribe({ scope: { domain: 'infrastructure' } }, respond));
    await Promise.all([respond(), shard.reportHealth('app', 'healthy', { dependsOn: ['disk'], scope: { domain: 'application' } })]);
  },
};

const preventive: ShardDefinition = {
  name: 'preventive',
  retention,
  kind: 'workload',
  scope: { workload: 'preventive' },
  // To add a hot standby: skein shards spawn shards.mts preventive --name preventive-2
  role: 'preventive',
  work: { capacity_planning: planCapacity },
};

export default [infrastructure, application, preventive];
`;
