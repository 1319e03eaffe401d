/**
 * `skein simulate mesh`: reports how many synthetic agents commit an operation within the window around its target time. It reads
 * and writes no state.
 *
 * By default only the scheduler is simulated, and `--protocol` simulates the whole protocol. Each figure is a share of the agents
 * `invited` to an operation: `inWindow` committed on time, and `onReceipt` would have been on time under the simpler strategy of
 * acting when the message arrives. `extra` counts additional messages to standby agents.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { type SimulatedOperation, simulateMesh } from '../../../compat/mesh/simulate.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

const DEFAULTS = { agents: 30_000, operations: 6, 'warm-up': 12 } as const;
const INAPPLICABLE_FLAGS = ['seeds', 'input', 'messages', 'hosts', 'storm', 'without', 'only', 'codec', 'trace'];
const NOTE = 'These figures come from a model of latency and failures in virtual time, not from real agents or a real network.';

export async function simulateMeshCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const inapplicable = INAPPLICABLE_FLAGS.find((name) => flags.text(name) !== null || flags.on(name));
  if (inapplicable !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `--${inapplicable} does not apply to skein simulate mesh`,
      next: 'skein help simulate',
    });
  }
  const number = (name: keyof typeof DEFAULTS): number => flags.number(name) ?? DEFAULTS[name];
  const seed = flags.text('seed') ?? '1';
  const protocol = flags.on('protocol');
  const warmUp = number('warm-up');
  const total = warmUp + number('operations');
  const { stderr } = surface;
  const onProgress = (done: number): void =>
    stderr.write(
      stderr.isTTY
        ? `\r\u001b[K${done === total ? '' : `${done}/${total} operations`}`
        : `${JSON.stringify({ schema: 'skein.simulation-progress.v1', done, total })}\n`,
    );
  onProgress(0);
  const result = await simulateMesh({
    agents: number('agents'),
    seed,
    warmUp,
    operations: number('operations'),
    protocol,
    onProgress,
  });
  const { agents, windowMs, operations } = result;
  const document = { schema: 'skein.mesh-simulation.v1', synthetic: true, note: NOTE, seed, protocol, warmUp, ...result };
  const shares = (select: (operation: SimulatedOperation) => number): number[] =>
    operations.map((operation) => select(operation) / Math.max(1, operation.invited)).toSorted((a, b) => a - b);
  const row = (label: string, sorted: readonly number[]): string => {
    const median = (sorted[(sorted.length - 1) >> 1]! + sorted[sorted.length >> 1]!) / 2;
    return `  ${label.padEnd(34)}median ${percent(median)}, range ${percent(sorted[0]!)} to ${percent(sorted.at(-1)!)}`;
  };
  const rows = [
    row(
      `committed within ${windowMs} ms of T`,
      shares(({ inWindow }) => inWindow),
    ),
    ...(protocol
      ? []
      : [
          row(
            'baseline: act on receipt',
            shares(({ onReceipt }) => onReceipt!),
          ),
        ]),
    row(
      'extra messages to standbys',
      shares(({ extra }) => extra),
    ),
  ];
  emit(surface, json, document, (style) => [
    style.paint('strong', `${agents.toLocaleString('en')} synthetic agents, ${plural(operations.length, 'operation')}`),
    ...rows,
    style.paint('dim', `${protocol ? 'whole protocol' : 'scheduler only'}, seed ${clean(seed)}, warm-up ${warmUp}`),
    NOTE,
  ]);
  return 0;
}

/** Rounds down, so that it never shows 100 % while an agent is missing. */
function percent(share: number): string {
  return `${(Math.floor(10_000 * share) / 100).toFixed(2)} %`;
}
