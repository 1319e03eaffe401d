/**
 * Tells a page that its turn, or one of its sub-agents, waits for a budget or a `perKey` limit. Such a turn may not have started, and then cannot write to
 * its stream, so a response that is silent asks the fleet for the reason.
 */
import { backoffMs } from '../../../core/structures/retry.ts';
import type { TurnInfo } from './conversation.ts';

const POLL_MS = 1_000;
const POLL_MS_MAX = 8_000;
const NOT_WAITING = formatNotice(null);

type Waits = TurnInfo['waitsFor'];

export class WaitNotices {
  readonly #describe: () => Promise<Waits>;
  readonly #send: (event: string) => void;
  #timer: NodeJS.Timeout | null = null;
  #shown = NOT_WAITING;
  #isSilent = true;

  constructor(describe: () => Promise<Waits>, send: (event: string) => void) {
    this.#describe = describe;
    this.#send = send;
    this.#schedule(0);
  }

  /** Call before the response sends more of the answer. */
  noteProgress(): void {
    this.#isSilent = false;
    this.#show(NOT_WAITING);
  }

  close(): void {
    clearTimeout(this.#timer ?? undefined);
    this.#timer = null;
  }

  #schedule(polls: number): void {
    this.#timer = setTimeout(() => void this.#check(polls), backoffMs(polls, POLL_MS, POLL_MS_MAX)).unref();
  }

  async #check(polls: number): Promise<void> {
    // The stream itself reports a fleet that cannot be reached.
    const waits = this.#isSilent ? await this.#describe().catch(() => null) : null;
    if (this.#timer === null) return;
    if (waits !== null && this.#isSilent) {
      const wait = waits.find(({ kind }) => kind === 'budget') ?? waits.find(({ kind }) => kind === 'limit');
      this.#show(formatNotice(wait === undefined ? null : { reason: wait.kind, until: wait.until }));
    }
    this.#schedule(this.#isSilent ? polls + 1 : 0);
    this.#isSilent = true;
  }

  #show(notice: string): void {
    if (notice !== this.#shown) this.#send(notice);
    this.#shown = notice;
  }
}

function formatNotice(data: object | null): string {
  return `data: ${JSON.stringify({ type: 'data-waiting', data, transient: true })}\n\n`;
}
