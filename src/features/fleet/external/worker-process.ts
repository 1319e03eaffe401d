/**
 * Manages one external worker process, which handles several messages at once over a JSON-lines
 * protocol. It splits the output into lines, routes each to its attempt, and kills the process if
 * it violates the protocol or ignores a cancellation.
 */
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { findInexactNumber } from '../../../core/kernel/exact-json.ts';
import { errorMessage, PAYLOAD_BYTES_MAX } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { LineFramer } from '../../../runtime/embedded/line-framer.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import { excerpt } from './answer.ts';
import type { Exit, Program, ProgramSpec } from '../io/index.ts';
import { startProgram } from './programs.ts';
import { WorkerAttempt } from './worker-attempt.ts';
import type { Line } from './worker-line.ts';

// Three times the payload limit, because many JSON encoders escape everything that is not ASCII.
const LINE_BYTES_MAX = 3 * PAYLOAD_BYTES_MAX;

export interface WorkerSpec extends ProgramSpec {
  readonly calls: readonly Contract[];
  readonly cancelGraceMs: number;
}

/** The process ended, or had to be ended, while it was handling the message. */
export class WorkerCrash extends Error {}

export class WorkerProcess {
  readonly #spec: WorkerSpec;
  readonly #label: string;
  readonly #program: Program;
  readonly #attempts = new Map<string, WorkerAttempt>();
  /** Attempts that were cancelled and that the worker has not ended yet. */
  readonly #cancelled = new Map<
    string,
    { readonly attempt: WorkerAttempt; readonly timer: NodeJS.Timeout }
  >();
  /**
   * Attempts that have ended, but have a timed-out step that is still running in the worker and may
   * yet report its cost.
   */
  readonly #lingering = new Map<string, WorkerAttempt>();
  readonly #framer = new LineFramer(LINE_BYTES_MAX);
  #lastAttemptId = 0;
  /** Why the process was killed, or null if it was not. */
  #violation: string | null = null;
  #stopsWhenIdle = false;

  constructor(spec: WorkerSpec, ctx: AgentContext) {
    this.#spec = spec;
    this.#label = `the worker of ${ctx.runtime.name}`;
    this.#program = startProgram(ctx, spec, (chunk) => this.#read(chunk));
    void this.#program.exited.then((exit) => this.#exited(exit));
  }

  get isUsable(): boolean {
    return this.#violation === null && this.#program.isRunning;
  }

  async handle(data: unknown, ctx: AgentContext): Promise<unknown> {
    const id = String(++this.#lastAttemptId);
    const send = (type: string, fields: object): void => {
      if (this.#attempts.has(id)) {
        this.#program.write(`${JSON.stringify({ type, id, ...fields })}\n`);
      }
    };
    const attempt = new WorkerAttempt(this.#label, ctx, this.#spec.calls, send);
    const abort = (): void => attempt.fail(ctx.signal.reason);
    this.#attempts.set(id, attempt);
    this.#program.setIdle(false);
    ctx.signal.addEventListener('abort', abort, { once: true });
    try {
      return await attempt.run(data);
    } catch (error) {
      if (this.#attempts.has(id)) this.#cancel(id, attempt, error);
      attempt.fail(error);
      throw error;
    } finally {
      ctx.signal.removeEventListener('abort', abort);
      this.#attempts.delete(id);
      if (attempt.hasAbortedSteps) this.#lingering.set(id, attempt);
      this.#checkIdle();
    }
  }

  stopWhenIdle(): void {
    this.#stopsWhenIdle = true;
  }

  #cancel(id: string, attempt: WorkerAttempt, reason: unknown): void {
    const { cancelGraceMs } = this.#spec;
    this.#program.write(
      `${JSON.stringify({ type: 'cancel', id, reason: errorMessage(reason) })}\n`,
    );
    const timer = setTimeout(
      () => this.#kill(`it did not end a cancelled message within ${cancelGraceMs} ms`),
      cancelGraceMs,
    );
    this.#cancelled.set(id, { attempt, timer });
  }

  #checkIdle(): void {
    if (this.#attempts.size > 0 || this.#cancelled.size > 0) return;
    if (this.#stopsWhenIdle) void this.#program.stop();
    else this.#program.setIdle(true);
  }

  #read(chunk: Buffer): void {
    for (const text of this.#framer.push(chunk)) {
      if (this.#violation !== null) return;
      // The framer yields null for a line that is too long.
      if (text === null) this.#kill(`it wrote a line of more than ${LINE_BYTES_MAX} bytes`);
      else if (text.trim() !== '') this.#route(text);
    }
  }

  #route(text: string): void {
    const line = parseLine(text);
    if (line === null || !(Number(line.id) >= 1 && Number(line.id) <= this.#lastAttemptId)) {
      return this.#kill(
        `its standard output must be JSON lines with a "type" and the "id" of a message, but it wrote: ${excerpt(text)}`,
      );
    }
    const { type, id } = line;
    const attempt =
      this.#attempts.get(id) ?? this.#cancelled.get(id)?.attempt ?? this.#lingering.get(id);
    if (type === 'done' || type === 'error') {
      this.#attempts.delete(id);
      clearTimeout(this.#cancelled.get(id)?.timer);
      if (this.#cancelled.delete(id)) this.#checkIdle();
    }
    const inexact = type === 'error' ? null : findInexactNumber(text);
    if (inexact === null) {
      attempt?.receive(line);
    } else {
      attempt?.fail(
        new NonRetryableError(`${this.#label} wrote an invalid "${type}" line: ${inexact}`),
      );
    }
    if (attempt?.hasAbortedSteps !== true) this.#lingering.delete(id);
  }

  #kill(violation: string): void {
    this.#violation ??= violation;
    this.#program.kill();
  }

  #exited({ text, isMisconfigured }: Exit): void {
    const message = `${this.#label} ${this.#violation === null ? text : `was stopped because ${this.#violation}`}`;
    for (const attempt of this.#attempts.values()) {
      attempt.fail(isMisconfigured ? new NonRetryableError(message) : new WorkerCrash(message));
    }
    this.#attempts.clear();
    for (const { timer } of this.#cancelled.values()) clearTimeout(timer);
    this.#cancelled.clear();
  }
}

function parseLine(text: string): Line | null {
  const line = parseJson(text) as Partial<Line> | null | undefined;
  return typeof line?.type === 'string' && typeof line.id === 'string' ? (line as Line) : null;
}
