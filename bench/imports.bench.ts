/**
 * Resident memory and CPU time of a new process that imports one compiled entry point. Baseline in
 * each round: an empty Node process.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const ROUNDS = 5;
const ENTRY_POINTS = [
  'skein',
  'skein/fleet',
  'skein/client',
  'skein/memory',
  'skein/mesh',
  'skein/runs',
  'skein/testing',
];
const TARGETS_MB: Readonly<Record<string, number>> = { skein: 110, 'skein/fleet': 90 };
const PROGRAM = `if (process.argv[1] !== undefined) await import(process.argv[1]);
const { user, system } = process.cpuUsage();
console.log(JSON.stringify({ rssMb: process.memoryUsage.rss() / 1e6, cpuMs: (user + system) / 1000 }));`;

interface Sample {
  readonly rssMb: number;
  readonly cpuMs: number;
}

export default function importsBench(): readonly Measurement[] {
  compiled();
  const rounds = Array.from({ length: ROUNDS }, () => [
    measure(),
    ...ENTRY_POINTS.map((name) => measure(name)),
  ]);
  return ENTRY_POINTS.flatMap((name, index): Measurement[] => {
    const series = (figure: keyof Sample): Pick<Measurement, 'samples' | 'baseline'> => ({
      samples: rounds.map((round) => round[index + 1]![figure]),
      baseline: { name: 'empty Node', samples: rounds.map((round) => round[0]![figure]) },
    });
    const value = TARGETS_MB[name];
    return [
      {
        name: `RSS after \`import '${name}'\``,
        unit: 'MB',
        ...series('rssMb'),
        ...(value === undefined ? {} : { target: { value } }),
      },
      { name: `CPU time of \`import '${name}'\``, unit: 'ms', ...series('cpuMs') },
    ];
  });
}

function measure(...entryPoint: readonly string[]): Sample {
  // An empty environment, so that neither a compile cache nor the source condition applies.
  const options = {
    cwd: fileURLToPath(new URL('..', import.meta.url)),
    env: {},
    encoding: 'utf8',
  } as const;
  return JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '-e', PROGRAM, ...entryPoint], options),
  ) as Sample;
}
