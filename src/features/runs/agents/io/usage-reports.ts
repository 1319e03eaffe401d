/**
 * Reports what a running agent has used so far, so that an attempt that never returns a result is
 * charged too.
 */
import type { work } from '../../contracts/index.ts';

const INTERVAL_MS = 1_000; // each report is a durable commit

export class UsageReports {
  readonly #send: (usage: work.AgentUsage) => Promise<void>;
  #latest: work.AgentUsage = { cost: null, tokens: null, session: null };
  #sent = this.#latest;
  #sending = Promise.resolve();
  #isQueued = false;
  #pause: NodeJS.Timeout | undefined;

  constructor(send: (usage: work.AgentUsage) => Promise<void>) {
    this.#send = send;
  }

  /**
   * Reports a cost increase immediately, so that a crash cannot lose it. Other changes are reported
   * at most once per interval.
   */
  update({ cost, isEstimate, tokens, session, model }: work.AgentUsage): void {
    const latest = this.#latest;
    const isSameAmount =
      cost === latest.cost && isEstimate === latest.isEstimate && tokens === latest.tokens;
    if (isSameAmount && session === latest.session && model === latest.model) return;
    this.#latest = {
      cost,
      tokens,
      session,
      ...(isEstimate === true ? { isEstimate } : {}),
      ...(model && { model }),
    };
    if (this.#pause === undefined) this.#sendAndPause();
    else if ((cost ?? 0) > (latest.cost ?? 0)) this.#queue();
  }

  /** Resolves when no report is in flight. With `flush`, the latest usage is sent first. */
  async close(flush: boolean): Promise<void> {
    clearTimeout(this.#pause);
    await this.#sending;
    if (flush) await this.#sendLatest();
  }

  #sendAndPause(): void {
    this.#pause = undefined;
    if (this.#latest === this.#sent) return;
    this.#queue();
    this.#pause = setTimeout(() => this.#sendAndPause(), INTERVAL_MS);
  }

  /** At most one report waits behind the one in flight. */
  #queue(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#sending = this.#sending.then(() => {
      this.#isQueued = false;
      return this.#sendLatest();
    });
  }

  async #sendLatest(): Promise<void> {
    const usage = this.#latest;
    if (usage === this.#sent) return;
    try {
      await this.#send(usage);
      this.#sent = usage;
    } catch {
      // The next report includes this usage. A host that cannot commit stops the run on its own.
    }
  }
}
