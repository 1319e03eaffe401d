/**
 * `skein soak`: runs a fleet file in a child process under sustained input, in a temporary state
 * directory. It reports whether memory, handles or the backlog keep growing, and whether any input
 * was lost or processed twice (`doubled`). `--kills` also kills and restarts the child.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { plural } from '../../../../core/kernel/plural.ts';
import { formatDuration, shellWord } from '../../../../core/kernel/index.ts';
import { unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { applyEnvFiles } from '../env-file.ts';
import { defaultFleetFile } from '../load.ts';
import { OUTPUT_FILE } from '../soak/fleet-process.ts';
import { MINIMUM, type Sample } from '../soak/growth.ts';
import { runSoak, type SoakRun } from '../soak/run.ts';
import { formatMeasure, type Verdict, judgeSoakRun } from '../soak/verdict.ts';

const EXIT = { passed: 0, failed: 1, 'too-short': 3 } as const;
const PROGRESS_SECONDS = 10;

export async function soakCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const minutes = flags.number('minutes') ?? 10;
  const rate = flags.number('rate') ?? 10;
  const kills = flags.number('kills') ?? 0;
  const { cwd } = surface;
  // Environment files are read here instead of in the child process, because they may name the
  // user's real cluster, and that setting has to be removed before the child starts. The empty
  // `SKEIN_ENV_FILE` keeps the child from reading them again.
  unwrap(applyEnvFiles(flags.all('env-file'), cwd));
  const env = { ...surface.env, SKEIN_ENV_FILE: '' };
  const file = flags.words[0] ?? defaultFleetFile(cwd);
  const input = flags.text('input');
  const home = mkdtempSync(join(tmpdir(), 'skein-soak-'));
  const stopping = new AbortController();
  const stopListening = surface.onSignal(() => stopping.abort());
  const printProgress = (line: string): void => surface.stderr.write(`${clean(line)}\n`);
  let shownAt = 0;
  let keepsState = false;
  try {
    const run = unwrap(
      await runSoak({
        file,
        input: input === null ? null : resolve(cwd, input),
        home,
        cwd,
        env,
        seconds: 60 * minutes,
        rate,
        kills,
        signal: stopping.signal,
        onStart: (fleet) =>
          printProgress(
            `running the real handlers of ${fleet} on ${plural(Math.ceil(60 * minutes * rate), 'input')} in ${home}; Ctrl-C ends the run early`,
          ),
        onSample(sample) {
          if (sample.seconds - shownAt < PROGRESS_SECONDS) return;
          shownAt = sample.seconds;
          printProgress(formatProgress(sample));
        },
      }),
    );
    const judged = judgeSoakRun(run);
    keepsState = judged.verdict === 'failed' || flags.on('keep');
    const { fleet, seconds, inputs, last, samples } = run;
    const totals = {
      fleet,
      seconds,
      kills: run.kills,
      inputs,
      outputs: last?.outputs ?? 0,
      home: keepsState ? home : null,
    };
    return {
      document: { schema: 'skein.soak.v1', ...judged, ...totals, samples },
      text: () => [...describe(run, judged), ...(keepsState ? keptLines(home) : [])].map(clean),
      exit: EXIT[judged.verdict],
    };
  } finally {
    stopListening();
    if (!keepsState) rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  }
}

function formatProgress({
  seconds,
  inputs,
  heapBytes,
  handles,
  backlog,
  latencyMsP95,
  deadLetters,
}: Sample): string {
  const latency = latencyMsP95 === null ? '' : `, p95 ${latencyMsP95} ms`;
  const state = `heap ${formatMeasure('memory', heapBytes)}, ${plural(handles, 'handle')}, backlog ${backlog}${latency}`;
  return `${formatDuration(1000 * seconds)}: ${plural(inputs, 'input')}, ${state}, ${plural(deadLetters, 'dead letter')}`;
}

/**
 * Renders the report. `growth` has a trend for each measure, such as memory. The samples after
 * warm-up are split into four quarters, and a trend's `floors` are the lowest value in each.
 */
function describe(
  { fleet, seconds, kills, inputs, last, samples }: SoakRun,
  { verdict, findings, growth }: Verdict,
): string[] {
  const { sent, completed, expired, failed, open, lost, doubled } = inputs;
  const p95 = samples.flatMap(({ latencyMsP95 }) => latencyMsP95 ?? []).toSorted((a, b) => a - b);
  const needed = `${MINIMUM.seconds} s and ${MINIMUM.inputs} inputs after warm-up; raise --minutes or --rate`;
  return [
    `${fleet}: ${plural(sent, 'input')} in ${formatDuration(1000 * seconds)}, ${plural(kills, 'kill')}, ${plural(last?.outputs ?? 0, 'output')}`,
    `  inputs   ${completed} completed, ${failed} failed, ${expired === 0 ? '' : `${expired} with an expired result, `}${open} still open, ${lost} lost, ${doubled} doubled`,
    ...(p95.length === 0
      ? []
      : [
          `  latency  p95 of ${p95[p95.length >> 1]} ms in the median sample, ${p95.at(-1)} ms in the worst`,
        ]),
    ...(growth?.trends ?? []).map(
      ({ measure, floors, tolerance }) =>
        `  ${measure.padEnd(8)} ${floors.map((floor) => formatMeasure(measure, floor)).join(', ')} (tolerance: ${formatMeasure(measure, tolerance)})`,
    ),
    ...findings.map(({ detail }) => `failed: ${detail}`),
    ...(growth === null ? [`too short to judge growth, which needs ${needed}`] : []),
    ...(verdict === 'passed'
      ? [`passed: no loss, and no steady growth over the last ${plural(growth!.inputs, 'input')}`]
      : []),
  ];
}

function keptLines(home: string): string[] {
  return [
    `the state is kept, and the process's output is in ${join(home, OUTPUT_FILE)}`,
    `next: skein logs --home ${shellWord(home)}`,
  ];
}
