/**
 * Tells a page that its turn, or one of its sub-agents, waits for the end of a halt, a budget, a
 * `perKey` limit or an operator. Such a turn may not have started, and then cannot write to its
 * stream, so a response that is silent asks the fleet for the reason.
 */
import { backoffMs } from '../../../../core/structures/retry.ts';
import { TOOL_TYPE } from '../../engine/core/approvals.ts';
import type { TurnInfo } from './conversation.ts';

const POLL_MS = 1_000;
const POLL_MS_MAX = 8_000;
/** If several apply, the first is shown. */
const REASONS = ['halt', 'budget', 'limit', 'approval'] as const;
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
    this.#timer = setTimeout(
      () => void this.#check(polls),
      backoffMs(polls, POLL_MS, POLL_MS_MAX),
    ).unref();
  }

  async #check(polls: number): Promise<void> {
    // The stream itself reports a fleet that cannot be reached.
    const waits = this.#isSilent ? await this.#describe().catch(() => null) : null;
    if (this.#timer === null) return;
    if (waits !== null && this.#isSilent) this.#show(formatNotice(findReason(waits)));
    this.#schedule(this.#isSilent ? polls + 1 : 0);
    this.#isSilent = true;
  }

  #show(notice: string): void {
    if (notice !== this.#shown) this.#send(notice);
    this.#shown = notice;
  }
}

function findReason(waits: Waits): object | null {
  for (const reason of REASONS) {
    // A tool call waits for its approval as a call of a system agent.
    const wait = waits.find(
      ({ kind, name }) => (kind === 'call' && name === TOOL_TYPE ? 'approval' : kind) === reason,
    );
    if (wait !== undefined) return { reason, until: wait.until };
  }
  return null;
}

function formatNotice(data: object | null): string {
  return `data: ${JSON.stringify({ type: 'data-waiting', data, transient: true })}\n\n`;
}
