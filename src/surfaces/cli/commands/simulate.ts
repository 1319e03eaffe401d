/**
 * `skein simulate`: runs Skein's built-in test fleet in virtual time, under faults drawn from a
 * random seed. It reads and writes no state. With a fleet file as its argument, the command is
 * passed on to another simulator.
 *
 * *Checkers* watch invariants and report *violations*. The first failing seed is *shrunk* to a
 * minimal reproduction. Each simulation has a hash of all its events, which shows whether two
 * simulations were identical.
 */
import { createHash } from 'node:crypto';
import { plural } from '../../../core/kernel/plural.ts';
import type {
  FaultClass,
  FleetRequest,
  SimulatedFailure,
  SimulatedSeed,
} from '../../../features/simulate/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { type Style, symbol } from '../../shared/terminal.ts';

const FAILED_SHOWN_MAX = 20;

interface Failed extends SimulatedSeed {
  readonly shrunk: SimulatedFailure;
}

export async function simulateCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  if (flags.words.length > 0) {
    return (await import('./simulate-fleet.ts')).simulateUserFleet(flags, surface);
  }
  const { simulateSeed, shrinkSeed, SIMULATION, simulatedCode, simulationCrypto } =
    await import('../../../features/simulate/index.ts');
  const { checkers } = SIMULATION;
  const seeds = flags.number('seeds') ?? 1;
  const trace = flags.on('trace');
  const request = readRequest(flags, seeds);
  const incidentCount = request.only === undefined ? 0 : SIMULATION.incidents(request);
  const outOfRange = request.only?.find((index) => index >= incidentCount);
  if (outOfRange !== undefined) {
    const what = `--only ${outOfRange} is out of range: seed ${request.seed} has ${plural(incidentCount, 'incident')}, numbered from 0`;
    throw new ProblemError({ kind: 'usage', what, next: `skein simulate --seed ${request.seed}` });
  }
  const crypto = await simulationCrypto();
  const build = { ...surface.versions, code: simulatedCode() };

  const runs: {
    seed: string;
    hash: string;
    events: number;
    simulatedMs: number;
    violations: number;
  }[] = [];
  let first: SimulatedSeed | null = null;
  let failed: Failed | null = null;
  let failures = 0;
  let events = 0;
  const hashes = createHash('sha256');
  for (let n = 0; n < seeds; n++) {
    // With `--seeds`, the seeds count up from the number in `--seed`. A single seed may be any
    // text.
    const seed = seeds === 1 ? request.seed : String(Number(request.seed) + n);
    // `{}` injects no deliberate bugs. That argument exists for tests of the checkers.
    const run = simulateSeed({ ...request, seed }, trace, {}, crypto);
    first ??= run;
    events += run.result.events;
    const { hash, violations, endedAt } = run.result;
    hashes.update(hash);
    if (violations.length > 0) {
      failures += 1;
      failed ??= {
        ...run,
        shrunk: shrinkSeed({ ...request, seed }, run.result, () => ({}), crypto),
      };
    }
    if (seeds === 1 || violations.length > 0) {
      if (runs.length < FAILED_SHOWN_MAX) {
        runs.push({
          seed,
          hash,
          events: run.result.events,
          simulatedMs: endedAt,
          violations: violations.length,
        });
      }
    }
    if (surface.stderr.isTTY && n % 50 === 49) {
      surface.stderr.write(`\r${n + 1}/${seeds} seeds, ${failures} failed`);
    }
  }
  if (surface.stderr.isTTY && seeds >= 50) surface.stderr.write('\r\u001b[K');
  const shown = failed ?? first!;
  const hashOfAll = seeds === 1 ? shown.result.hash : hashes.digest('hex').slice(0, 16);
  const document = {
    schema: 'skein.simulation.v1',
    build,
    seeds,
    failed: failures,
    events,
    hashOfAll,
    runs,
    seed: shown.seed,
    hash: shown.result.hash,
    options: { ...shown.options, incidents: enabledIncidents(shown.options) },
    violations: shown.result.violations,
    shrunk: failed === null ? null : { ...shrunkDocument(failed.shrunk) },
    ...(trace ? { trace: shown.result.trace } : {}),
  };
  emit(surface, json, document, (style) =>
    reportLines(style, shown, failed, {
      build,
      seeds,
      failures,
      events,
      hash: hashOfAll,
      checkers,
      trace,
    }),
  );
  return failures === 0 ? 0 : 1;
}

/**
 * The incidents (scheduled faults) that are enabled, each with its index for `--only`. A disabled
 * one has a negative time.
 */
function enabledIncidents({
  incidents,
}: SimulatedSeed['options']): readonly { readonly index: number }[] {
  return incidents.map((incident, index) => ({ index, ...incident })).filter(({ at }) => at >= 0);
}

function shrunkDocument({ command, options, result, runs }: SimulatedFailure): object {
  return {
    command,
    runs,
    hash: result.hash,
    options: { ...options, incidents: enabledIncidents(options) },
    violations: result.violations,
  };
}

function reportLines(
  style: Style,
  { seed, options, result }: SimulatedSeed,
  failed: Failed | null,
  all: {
    build: Surface['versions'] & { readonly code: string };
    seeds: number;
    failures: number;
    events: number;
    hash: string;
    checkers: Readonly<Record<string, string>>;
    trace: boolean;
  },
): readonly string[] {
  const { faults, incidents: _incidents, clocks, seed: _, ...sizes } = options;
  const { skein, code, node, platform } = all.build;
  const sizeLines = Object.entries(sizes).map(
    ([name, value]) => `${name} ${JSON.stringify(value)}`,
  );
  const activeFaults = Object.entries(faults).filter(([, value]) => value !== 0 && value !== false);
  const build = `  ${style.paint('dim', `build skein ${skein} (code ${code}), node ${node}, ${platform}`)}`;
  const summary = `${style.paint(failed === null ? 'dim' : 'alarm', symbol(style, failed === null ? 'success' : 'refused'))} ${plural(all.seeds, 'seed')}, ${all.failures} failed, ${plural(all.events, 'event')}, combined hash ${all.hash}`;
  // Details are printed only for a single seed, a failure or a trace.
  if (all.seeds > 1 && failed === null && !all.trace) return [summary, build];
  return [
    ...(all.trace ? [...result.trace, ''] : []),
    summary,
    `seed ${seed}  hash ${result.hash}  ${plural(result.events, 'event')} in ${(result.endedAt / 1000).toFixed(1)} simulated s, ${plural(result.crashes, 'crash', 'crashes')} in addition to the incidents`,
    build,
    ...sizeLines.map((line) => `  ${style.paint('dim', line)}`),
    `  ${style.paint('dim', `clocks ${clocks.map(({ offset, ppm }) => `${offset} ms ${ppm} ppm`).join(', ')}`)}`,
    `  ${style.paint('dim', `faults ${activeFaults.length === 0 ? 'none' : activeFaults.map(([name, value]) => `${name} ${String(value)}`).join(', ')}`)}`,
    ...enabledIncidents(options).map(
      ({ index, ...incident }) =>
        `  ${style.paint('dim', `incident ${index} ${JSON.stringify(incident)}`)}`,
    ),
    ...result.violations.map(
      ({ checker, detail, at }) =>
        `${style.paint('alarm', checker)} at ${at} ms: ${detail} (${all.checkers[checker] ?? 'the simulation itself failed'})`,
    ),
    ...(failed === null
      ? []
      : [
          `${style.paint('dim', 'minimal reproduction:')} ${failed.shrunk.command}  (${plural(failed.shrunk.runs, 'run')})`,
        ]),
  ];
}

/**
 * Reads the flags that shape the simulation. `storm` is how long faults are injected, `without`
 * disables classes of faults, `only` selects incidents by index, and `codec` turns on the real wire
 * encoding.
 */
function readRequest(flags: Parsed, seeds: number): FleetRequest {
  const usageError = (what: string): Error =>
    new ProblemError({ kind: 'usage', what, next: 'skein help simulate' });
  const misplaced = ['input', 'messages'].find((name) => flags.text(name) !== null);
  if (misplaced !== undefined) {
    throw usageError(`--${misplaced} needs a fleet file, as in skein simulate fleet.ts`);
  }
  const seed = flags.text('seed') ?? '1';
  if (seeds > 1 && !/^[0-9]{1,9}$/.test(seed)) {
    throw usageError(`--seeds needs a numeric --seed to count from, got "${seed}"`);
  }
  const without = flags.value<FaultClass[]>('without') ?? [];
  const only = flags.value<number[]>('only');
  if (seeds > 1 && only !== null && only.length > 0) {
    throw usageError('--only applies to a single seed: remove --seeds');
  }
  const hosts = flags.number('hosts');
  const agents = flags.number('agents');
  const storm = flags.number('storm');
  return {
    seed,
    ...(hosts === null ? {} : { hosts }),
    ...(agents === null ? {} : { agents }),
    ...(storm === null ? {} : { storm }),
    ...(without.length === 0 ? {} : { without }),
    ...(flags.on('codec') ? { codec: true } : {}),
    ...(only === null ? {} : { only }),
  };
}
