/**
 * A handler that passes messages to a long-running process in any language, over a JSON-lines
 * protocol on its standard input and output.
 */
import { checkOptions, is, TIMER_MS_MAX } from '../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../core/protocol/index.ts';
import type { AgentContext } from '../engine/index.ts';
import { external, type ExternalHandler } from './answer.ts';
import { PROGRAM_RULES, type ProgramOptions, toProgramSpec } from './programs.ts';
import type { WorkerProcess, WorkerSpec } from './worker-process.ts';

const CANCEL_GRACE_MS = 5000;
const SUSPECTS_MAX = 4096; // the most messages that a fleet has in flight

/** Loaded by the first message, because most fleets have no worker. */
let loaded: typeof import('./worker-process.ts') | undefined;

/** The options of `worker`. */
export interface WorkerOptions extends ProgramOptions {
  /** The contracts that the worker may call or start. Default: none. */
  readonly calls?: readonly Contract[];
  /**
   * How long the worker has to end a cancelled message before it is killed, in milliseconds.
   * Default: 5,000.
   */
  readonly cancelGraceMs?: number;
}

interface Pool {
  shared: WorkerProcess | null;
  /**
   * Messages that were in flight during a crash. Each is retried in its own process, so that the
   * one that caused the crash cannot fail the others again.
   */
  readonly suspects: Set<string>;
}

/**
 * A handler that passes messages to one long-running process, several at a time. The process can
 * emit, run durable steps, wait, call, stream, recall, learn and spend. It starts with the first
 * message, and again after a crash.
 *
 * @param argv - The program and its arguments. No shell interprets them.
 * @throws InvalidOptionError if an argument or option is invalid.
 * @example
 * const triage = agent('triage', { inputs: [Ticket], outputs: [Refund] }, worker(['python3', 'triage.py'], { calls: [Quote] }));
 */
export function worker(argv: readonly string[], options: WorkerOptions = {}): ExternalHandler {
  const rules = {
    ...PROGRAM_RULES,
    calls: is.listOf(aContract),
    cancelGraceMs: is.number(0, TIMER_MS_MAX),
  };
  checkOptions<WorkerOptions>('worker', options, rules);
  const { calls = [], cancelGraceMs = CANCEL_GRACE_MS } = options;
  const spec: WorkerSpec = {
    ...toProgramSpec('worker', argv, options),
    calls: [...calls],
    cancelGraceMs,
  };
  const pools = new WeakMap<AgentContext['runtime'], Pool>();
  return external(async (data, ctx) => {
    const { WorkerCrash, WorkerProcess } = (loaded ??= await ctx.busy(
      import('./worker-process.ts'),
    ));
    ctx.signal.throwIfAborted();
    const pool = pools.get(ctx.runtime) ?? { shared: null, suspects: new Set<string>() };
    pools.set(ctx.runtime, pool);
    try {
      return await processFor(pool, ctx, () => new WorkerProcess(spec, ctx)).handle(data, ctx);
    } catch (error) {
      if (error instanceof WorkerCrash && pool.suspects.add(ctx.message.id).size > SUSPECTS_MAX) {
        pool.suspects.delete(pool.suspects.values().next().value!);
      }
      throw error;
    }
  });
}

function processFor(pool: Pool, ctx: AgentContext, start: () => WorkerProcess): WorkerProcess {
  if (pool.suspects.has(ctx.message.id)) {
    const own = start();
    own.stopWhenIdle();
    return own;
  }
  if (pool.shared?.isUsable !== true) pool.shared = start();
  return pool.shared;
}
