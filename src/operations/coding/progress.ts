/** Tells the caller of a coding agent what a call is waiting for, while the call is in progress. */
import type { CodingRequest } from './contract.ts';

export type Progress =
  | { readonly is: 'working' }
  | { readonly is: 'budget'; readonly detail?: string }
  | {
      readonly is: 'provider';
      readonly agent: string;
      readonly cause: string;
      readonly detail: string;
    }
  | { readonly is: 'usage-limit'; readonly agent: string; readonly until: number };

/** `warning` is for the operator, and comes with only one of the calls that it concerns. */
export type ProgressListener = (
  request: CodingRequest,
  progress: Progress,
  warning?: string,
) => Promise<unknown>;

/**
 * A step that reserves money starts at once if the budget has room. If it has not started after
 * this time, it is waiting.
 */
const ADMISSION_MS = 3000;

/** By message id, because a handler runs again from the top after each wait. */
const admissionTimers = new Map<string, NodeJS.Timeout>();
/** The subjects of `warnOnce`, which are the texts before a colon. */
const warned = new Set<string>();

export class ProgressReporter {
  readonly #listener: ProgressListener | undefined;
  readonly #request: CodingRequest;
  readonly #message: string;
  #last = '';
  #sending: Promise<unknown> = Promise.resolve();

  constructor(listener: ProgressListener | undefined, request: CodingRequest, message: string) {
    this.#listener = listener;
    this.#request = request;
    this.#message = message;
  }

  /**
   * Reports are delivered in order. One that fails is dropped, because it affects only what people
   * are shown.
   */
  report(progress: Progress, warning?: string): void {
    clearTimeout(admissionTimers.get(this.#message));
    admissionTimers.delete(this.#message);
    if (this.#last === (this.#last = JSON.stringify(progress)) && warning === undefined) return;
    this.#sending = this.#sending
      .then(() => this.#listener?.(this.#request, progress, warning))
      .catch(() => {});
  }

  /** Reports warnings that every task would repeat, once in this process. */
  warnOnce(progress: Progress, warnings: readonly string[]): void {
    for (const warning of warnings) {
      const [subject = ''] = warning.split(': ', 1);
      if (!warned.has(subject)) this.report(progress, warning);
      warned.add(subject);
    }
  }

  /** Reports a wait for the budget, unless another report comes first. */
  expectAdmission(detail: string): void {
    clearTimeout(admissionTimers.get(this.#message));
    admissionTimers.set(
      this.#message,
      setTimeout(() => this.report({ is: 'budget', detail }), ADMISSION_MS).unref(),
    );
  }
}
