/**
 * Keeps what a remote member reports with `ctx.spend` until a node confirms it, also across
 * connections.
 */
import { InvalidDataError } from '../../../core/kernel/errors.ts';
import { checkOptions, is } from '../../../core/kernel/options.ts';
import type { SpendReport } from '../engine/definition/context.ts';
import type { SpendLine } from '../mesh/members/member-lines.ts';

/** A quarter of what a node allows to be unconfirmed. */
const IN_FLIGHT_MAX = 256;
const AMOUNT_MAX = 1e15;
const COUNT = is.integer(0, AMOUNT_MAX);
const RULES = {
  tokens: COUNT,
  inputTokens: COUNT,
  outputTokens: COUNT,
  usd: is.number(0, AMOUNT_MAX),
  model: is.string,
  provider: is.string,
};

interface Batch extends PromiseWithResolvers<void> {
  readonly line: SpendLine & { readonly key: string; tokens: number; usd: number };
}

export class PendingSpend {
  /** The batches that were never sent and may still grow, by operation. */
  readonly #unsent = new Map<string, Batch>();
  /** The batches that wait for their confirmation, by key. */
  readonly #sent = new Map<string, Batch>();
  #send: ((line: SpendLine) => void) | null = null;

  add(id: string, ticket: string, report: SpendReport): void {
    const batch = this.#unsent.get(id) ?? {
      ...Promise.withResolvers<void>(),
      line: { type: 'spend' as const, id, key: randomKey(), ticket, tokens: 0, usd: 0 },
    };
    addSpend(batch.line, report);
    if (!this.#unsent.has(id)) queueMicrotask(() => this.flush());
    this.#unsent.set(id, batch);
  }

  /**
   * Sends the reports over a new connection, beginning with those that the last one did not
   * confirm. Null stops sending.
   */
  connect(send: ((line: SpendLine) => void) | null): void {
    this.#send = send;
    for (const { line } of this.#sent.values()) send?.(line);
    this.flush();
  }

  flush(): void {
    for (const [id, batch] of this.#unsent) {
      if (this.#send === null || this.#sent.size >= IN_FLIGHT_MAX) return;
      this.#unsent.delete(id);
      this.#sent.set(batch.line.key, batch);
      this.#send(batch.line);
    }
  }

  /** Called when a node has recorded or refused a report. */
  settle(key: string): void {
    this.#sent.get(key)?.resolve();
    this.#sent.delete(key);
    this.flush();
  }

  /**
   * Resolves when the reports so far are settled: those of the operation `id`, or all. Null if
   * there are none.
   */
  pending(id?: string): Promise<unknown> | null {
    if (this.#unsent.size + this.#sent.size === 0) return null;
    const batches = [...this.#unsent.values(), ...this.#sent.values()].filter(
      ({ line }) => id === undefined || line.id === id,
    );
    return batches.length === 0 ? null : Promise.all(batches.map(({ promise }) => promise));
  }
}

/** Validates a report, and adds it to `total`. */
export function addSpend(total: { tokens: number; usd: number }, report: SpendReport): void {
  checkOptions('spend', report, RULES);
  const {
    inputTokens = 0,
    outputTokens = 0,
    tokens = inputTokens + outputTokens,
    usd = 0,
  } = report;
  if (Math.max(total.tokens + tokens, total.usd + usd) > AMOUNT_MAX) {
    throw new InvalidDataError(`spend: the total exceeds ${AMOUNT_MAX}`);
  }
  total.tokens += tokens;
  total.usd += usd;
}

/** `crypto.randomUUID` exists only in a browser's secure contexts. */
function randomKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-');
}
