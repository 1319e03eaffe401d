/**
 * Runs a long request, such as exporting a user, whose answer may be too large for one response.
 * The caller repeats the request with the same job id to wait for the job and fetch its JSON answer
 * slice by slice.
 */
import { randomUUID } from 'node:crypto';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { FleetTask } from './types.ts';

const SLICE_CHARS = 400_000;
const KEPT_MS = 60_000;

export interface JobRequest {
  readonly job: string;
  readonly from: number;
}

/** A request to erase or export a user, as a client sends it to the fleet. */
export type UserRequest = JobRequest & {
  readonly op: 'forget-user' | 'export-user';
  readonly user: string;
  readonly person?: string | undefined;
  readonly common?: boolean;
  /** Replaces `user`, which is then empty. */
  readonly task?: FleetTask;
};

export interface Slice {
  readonly text: string;
  readonly length: number;
}

export class Jobs {
  readonly #jobs = new Map<string, { readonly answer: Promise<string>; timer?: NodeJS.Timeout }>();
  readonly #keptMs: number;

  /** An answer is kept for `keptMs` after its last slice was fetched. */
  constructor(keptMs: number = KEPT_MS) {
    this.#keptMs = keptMs;
  }

  async answer({ job, from }: JobRequest, run: () => Promise<unknown>): Promise<Slice> {
    if (!this.#jobs.has(job) && from > 0) {
      throw new SkeinError('unreachable', 'the process that was answering has ended: try again');
    }
    const known = this.#jobs.get(job) ?? {
      answer: run().then((value) => JSON.stringify(value ?? null)),
    };
    this.#jobs.set(job, known);
    try {
      const text = await known.answer;
      known.timer ??= setTimeout(() => this.#jobs.delete(job), this.#keptMs).unref();
      known.timer.refresh();
      return { text: text.slice(from, from + SLICE_CHARS), length: text.length };
    } catch (error) {
      this.#jobs.delete(job);
      throw error;
    }
  }
}

/** The caller's side: fetches all slices of a new job, and parses the answer. */
export async function runJob<T>(ask: (request: JobRequest) => Promise<unknown>): Promise<T> {
  for (let job = randomUUID(), text = ''; ;) {
    const slice = (await ask({ job, from: text.length })) as Slice;
    text += slice.text;
    if (text.length >= slice.length) return JSON.parse(text) as T;
  }
}
