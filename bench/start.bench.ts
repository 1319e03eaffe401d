/** CPU time of commands that do next to nothing, with a warm compile cache. Baseline in each round: an empty Node process. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { agent, defineContract, fleet, Type } from '../src/entry/fleet.ts';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { smallPackage, temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 11;

export default async function startBench(): Promise<readonly Measurement[]> {
  const home = temporary('start');
  try {
    const bin = compiled();
    const top = smallPackage(home, 'true');
    const env = { ...process.env, SKEIN_CACHE: join(home, 'cache'), NODE_COMPILE_CACHE: join(home, 'compiled') };
    await run([process.execPath, bin, 'run', '--json'], top, env); // so that `status` and `verify` have a run to read
    const empty = join(home, 'empty');
    const both = join(home, 'both');
    for (const directory of [empty, both]) mkdirSync(directory);
    const withFleet = smallPackage(both, 'true');
    await run([process.execPath, bin, 'run', '--json'], withFleet, env);
    await leaveStoppedFleet(join(withFleet, '.skein'));
    const commands = [
      ...['--version', 'help', 'status', 'verify'].map((command) => ({ command, cwd: top, exit: 0, where: '' })),
      { command: 'status', cwd: empty, exit: 4, where: ' in an empty directory' },
      { command: 'status', cwd: withFleet, exit: 0, where: ' with a run and a stopped fleet' },
    ];
    const programs = [{ args: ['-e', '0'], cwd: top, exit: 0 }, ...commands.map((one) => ({ ...one, args: [bin, one.command] }))];
    const samples = programs.map((): number[] => []);
    for (let round = 0; round <= ROUNDS; round++) {
      for (const [index, { args, cwd, exit }] of programs.entries()) {
        const done = await run([process.execPath, ...args], cwd, env);
        if (done.exitCode !== exit) throw new Error(`node ${args.join(' ')} exited with ${done.exitCode}: ${done.stderr}`);
        if (round > 0) samples[index]!.push(done.cpuSeconds * 1000); // the first round fills the compile cache
      }
    }
    return commands.map(({ command, where }, index) => ({
      name: `CPU time of \`skein ${command}\`${where}`,
      unit: 'ms',
      samples: samples[index + 1]!,
      baseline: { name: 'empty Node', samples: samples[0]! },
      target: { ratio: 5 },
    }));
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

async function leaveStoppedFleet(home: string): Promise<void> {
  const Ask = defineContract('ask', Type.String());
  const app = await fleet({ name: 'desk', agents: [agent('clerk', { offers: [Ask] }, async (text) => text)] }).open({ home });
  await app.call(Ask, 'hello');
  await app.close();
}
