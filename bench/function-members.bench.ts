/**
 * Finds how many function members commit together. An embedded fleet grows through the sizes in
 * `BENCH_FUNCTIONS`, and runs one action with default options at each, until one is aborted. One
 * other process serves all functions, and counts their commits.
 */
import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type * as Skein from '../src/entry/fleet.ts';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { load, SWITCH, USES_SOURCE } from './remote-members/workload.ts';

const SIZES = (process.env.BENCH_FUNCTIONS ?? '1100,4000,9900').split(',').map(Number);
const REGISTERING_MAX = 64;

export default async function functionMembersBench(): Promise<readonly Measurement[]> {
  if (!USES_SOURCE) compiled();
  const { agent, defineContract, fleet, Type } = await load<typeof Skein>('entry/fleet');
  process.env.SKEIN_MESH_SECRET = randomUUID();
  const home = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-functions-'));
  const Switch = defineContract(SWITCH, Type.Object({}));
  const idle = agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {});
  const app = await fleet({ name: 'bench', agents: [idle] }).open({ home });
  const server = fork(join(import.meta.dirname, 'function-members', 'server.ts'), [
    await app.mesh.publicKey(),
  ]);
  const reply = async (): Promise<number> => Number((await once(server, 'message'))[0]);

  try {
    const port = await reply();
    const rows: Measurement[] = [];
    let registered = 0;
    let largest = 0;
    const register = async (size: number): Promise<void> => {
      while (registered < size) {
        const name = `f${registered++}`;
        await app.mesh.register(name, `http://127.0.0.1:${port}/${name}`);
      }
    };

    for (const size of SIZES) {
      await Promise.all(Array.from({ length: REGISTERING_MAX }, () => register(size)));
      const startedAt = Date.now();
      const { decision, reason, at, counts } = await app.mesh.act(Switch, {});
      console.error(`${decision}: ${reason}; ${counts.committed} committed`);
      if (decision === 'abort') break;

      server.send('count');
      const committed = await reply();
      if (committed === size) largest = size;
      const label = `${size.toLocaleString('en-US')} functions`;
      rows.push(
        {
          name: `${label}: did not commit`,
          unit: '',
          samples: [size - committed],
          target: { value: 0 },
        },
        {
          name: `${label}: inside the window`,
          unit: '%',
          better: 'higher',
          samples: [(100 * counts.insideWindow) / size],
        },
        { name: `${label}: time to T`, unit: 'ms', samples: [at! - startedAt] },
      );
    }
    return [
      ...rows,
      {
        name: 'Largest size at which all committed',
        unit: '',
        better: 'higher',
        samples: [largest],
      },
    ];
  } finally {
    server.kill();
    await app.close();
    rmSync(home, { recursive: true, force: true });
  }
}
