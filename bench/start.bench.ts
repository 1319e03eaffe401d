/** CPU time of commands that do next to nothing, with a warm compile cache. Baseline in each round: an empty Node process. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { smallPackage, temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 11;
const COMMANDS = ['--version', 'help', 'status', 'verify'];

export default async function startBench(): Promise<readonly Measurement[]> {
  const home = temporary('start');
  try {
    const bin = compiled();
    const top = smallPackage(home, 'true');
    const env = { ...process.env, SKEIN_CACHE: join(home, 'cache'), NODE_COMPILE_CACHE: join(home, 'compiled') };
    await run([process.execPath, bin, 'run', '--json'], top, env); // so that `status` and `verify` have a run to read
    const programs = [['-e', '0'], ...COMMANDS.map((command) => [bin, command])];
    const samples = programs.map((): number[] => []);
    for (let round = 0; round <= ROUNDS; round++) {
      for (const [index, args] of programs.entries()) {
        const done = await run([process.execPath, ...args], top, env);
        if (done.exitCode !== 0) throw new Error(`node ${args.join(' ')} exited with ${done.exitCode}: ${done.stderr}`);
        if (round > 0) samples[index]!.push(done.cpuSeconds * 1000); // the first round fills the compile cache
      }
    }
    return COMMANDS.map((command, index) => ({
      name: `CPU time of \`skein ${command}\``,
      unit: 'ms',
      samples: samples[index + 1]!,
      baseline: { name: 'empty Node', samples: samples[0]! },
      target: { ratio: 5 },
    }));
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}
