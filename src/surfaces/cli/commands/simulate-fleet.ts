/**
 * `skein simulate fleet.ts`: runs the user's fleet in virtual time, and compares runs under faults
 * with one that has none.
 */
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { compareUnderFaults, type Comparison } from '../../../features/fleet/testing/compare.ts';
import { errorMessage, shellWord } from '../../../core/kernel/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { loadFleet } from '../fleet/load.ts';
import { sampleInputs } from '../fleet/sample-inputs.ts';

/**
 * Flags for the simulation of Skein's own test fleet, which `skein simulate` runs when no file is
 * given.
 */
const BUILT_IN_ONLY = ['hosts', 'agents', 'storm', 'without', 'only', 'codec', 'trace'];
const SHOWN_MAX = 5;
const NONDETERMINISM_HINT =
  'every run starts empty, so a clock, a random number or an outside call makes runs differ, also inside a step';
const HELP = 'skein help simulate';

export async function simulateUserFleet(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const file = flags.words[0]!;
  const misplaced = BUILT_IN_ONLY.find((name) => flags.text(name) !== null || flags.on(name));
  if (misplaced !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `--${misplaced} applies only without a fleet file`,
      next: HELP,
    });
  }
  const numbers = {
    seed: flags.number('seed') ?? 1,
    seeds: flags.number('seeds') ?? 20,
    messages: flags.number('messages') ?? 10,
  };
  const loaded = unwrap(await loadFleet(file, surface.cwd));
  const inputFile = flags.text('input');
  const path = inputFile === null ? null : resolve(surface.cwd, inputFile);
  const inputs = unwrap(
    await sampleInputs(loaded, { command: 'simulate', path, count: numbers.messages }),
  );
  let result: Comparison;
  try {
    result = await compareUnderFaults(loaded, inputs, numbers);
  } catch (error) {
    throw new ProblemError({ kind: 'refused', what: errorMessage(error), next: HELP });
  }
  const source =
    inputFile === null ? `--messages ${numbers.messages}` : `--input ${shellWord(inputFile)}`;
  const reproductionCommand = (seed: number): string =>
    `skein simulate ${shellWord(file)} ${source} --seed ${seed} --seeds 1`;
  emit(surface, json, { schema: 'skein.fleet-simulation.v1', fleet: loaded.name, ...result }, () =>
    describe(result, reproductionCommand),
  );
  return result.failures.length === 0 && result.expected.deadLetters.length === 0 ? 0 : 1;
}

/**
 * Renders the comparison. `expected` is the result of the run without faults, and `failures` are
 * the seeds that ended differently.
 */
function describe(
  { inputs, expected, seeds, crashes, duplicates, failures }: Comparison,
  reproductionCommand: (seed: number) => string,
): string[] {
  const listed = (lines: readonly string[]): string[] => [
    ...lines.slice(0, SHOWN_MAX).map((line) => `  ${clean(line)}`),
    ...(lines.length > SHOWN_MAX
      ? [`  and ${lines.length - SHOWN_MAX} more; --json lists all`]
      : []),
  ];
  const { outputs, results, approvals, deadLetters, waiting } = expected;
  const counts = [
    plural(outputs.length, 'output'),
    plural(results.length, 'result'),
    plural(approvals, 'approval'),
    plural(deadLetters.length, 'dead letter'),
  ];
  const faults = `${plural(seeds, 'seed')}, ${plural(crashes, 'crash', 'crashes')}, ${plural(duplicates, 'duplicate')}`;
  const [first] = failures;
  return [
    `without faults: ${plural(inputs, 'input')} gave ${counts.join(', ')}${waiting === 0 ? '' : `, and ${waiting} still waiting`}`,
    ...listed(deadLetters),
    `with faults (${faults}): ${first === undefined ? 'the same results every time' : `${plural(failures.length, 'seed')} ended differently`}`,
    ...(first === undefined
      ? []
      : [
          ...listed(first.differences),
          NONDETERMINISM_HINT,
          `next: ${reproductionCommand(first.seed)}`,
        ]),
  ];
}
