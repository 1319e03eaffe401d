/**
 * 10,000 users have a schedule each, and all are due at the same second. The fleet is restarted
 * when half have ticked, and a file outside Skein counts the ticks. Then the idle CPU time of that
 * fleet is compared with that of a fleet with one schedule.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const COUNT = 10_000;
const ROUNDS = 3;
/** The time that setting them may take. */
const LEAD_MS = 45_000;
const FLEET = join(import.meta.dirname, 'schedules/fleet.ts');

export default async function schedulesBench(): Promise<readonly Measurement[]> {
  compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-schedules-'));
  const phase = async (home: string, ...args: (string | number)[]): Promise<number> => {
    const ran = await run(
      [process.execPath, FLEET, join(top, home), ...args.map(String)],
      top,
      process.env,
    );
    if (ran.exitCode !== 0) {
      throw new Error(`${args.join(' ')} exited with ${ran.exitCode}: ${ran.stderr}`);
    }
    return Number(ran.stdout);
  };
  try {
    const at = Date.now() + LEAD_MS;
    await phase('one', 'set', 1, at + 3_600_000);
    const setMs = await phase('many', 'set', COUNT, at);
    if (Date.now() >= at) throw new Error(`setting the schedules took more than ${LEAD_MS} ms`);
    await sleep(at - Date.now());
    const tickMs = (await phase('many', 'tick', COUNT / 2)) + (await phase('many', 'tick', COUNT));

    const idle = { one: [] as number[], many: [] as number[] };
    for (let round = 0; round < ROUNDS; round++) {
      for (const home of ['one', 'many'] as const) idle[home].push(await phase(home, 'idle'));
    }

    const ticks = readFileSync(join(top, 'many/ticks'), 'utf8').trim().split('\n');
    const distinct = new Set(ticks).size;
    if (ticks.length !== COUNT || distinct !== COUNT) {
      throw new Error(`${distinct} schedules ticked ${ticks.length} times`);
    }
    return [
      { name: 'Setting 10,000 schedules', unit: 's', samples: [setMs / 1000] },
      { name: 'One tick of each, through a restart', unit: 's', samples: [tickMs / 1000] },
      {
        name: 'CPU time in 30 idle seconds',
        unit: 'ms',
        samples: idle.many,
        baseline: { name: 'one schedule', samples: idle.one },
        target: { ratio: 2 },
      },
    ];
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}
