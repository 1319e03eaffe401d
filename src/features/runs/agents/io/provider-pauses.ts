/**
 * The pauses of agents whose provider has failed, shared by the unattended runs of a repository.
 * Each is a file, so it outlasts a restart. Access is synchronous, which makes an update atomic
 * among the runs of one service.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';
import { writeAtomicSync } from '../../../../runtime/embedded/atomic-file.ts';

export interface ProviderPause extends Pick<work.ProviderRefusal, 'kind' | 'message'> {
  /** When the provider may be tried again. */
  readonly until: number;
  /** How many times in a row the agent has been paused. */
  readonly pauses: number;
  /** The run that the provider refused last. */
  readonly refusedRun: string;
  /** The run that makes the next try, and until when the others wait for its outcome. */
  readonly probe?: { readonly run: string; readonly until: number };
  readonly isReported?: boolean;
}

type Agent = Pick<work.AgentSpec, 'name' | 'argv'>;

export const PAUSES_FOLDER = 'paused';
export const FIRST_PAUSE_MS = 5000;
export const PAUSE_MINUTES_MAX = 15;

export class ProviderPauses {
  readonly #directory: string;

  constructor(usageLimitsDirectory: string) {
    this.#directory = join(usageLimitsDirectory, PAUSES_FOLDER);
  }

  /** False if no agent has ever been paused. */
  isUsed(): boolean {
    return existsSync(this.#directory);
  }

  /**
   * Returns the agent's pause, also after `until`, as long as the provider has not served it again.
   */
  read(agent: Agent): ProviderPause | null {
    try {
      return JSON.parse(readFileSync(this.#path(agent), 'utf8')) as ProviderPause;
    } catch {
      return null; // the next attempt asks the provider
    }
  }

  write(agent: Agent, pause: ProviderPause): void {
    try {
      mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
      writeAtomicSync(this.#path(agent), JSON.stringify(pause), { flush: false });
    } catch {
      // The attempt's result and cost must not be lost. Its own run still pauses.
    }
  }

  end(agent: Agent): void {
    if (this.read(agent) !== null) rmSync(this.#path(agent), { force: true });
  }

  #path({ name, argv }: Agent): string {
    return join(this.#directory, sha256Hex(JSON.stringify([name, argv])));
  }
}

/** Returns the pause after a refusal in `run`. */
export function nextPause(
  before: ProviderPause | null,
  refusal: work.ProviderRefusal,
  run: string,
  now: number,
): ProviderPause {
  // Concurrent attempts meet the same failure, so they count as one.
  if (before !== null && now < before.until) return before;
  const pauses = (before?.pauses ?? 0) + 1;
  const maxMs = PAUSE_MINUTES_MAX * 60_000;
  const delayMs = Math.max(
    backoffMs(pauses - 1, FIRST_PAUSE_MS, maxMs),
    Math.min(refusal.retryAfterMs ?? 0, maxMs),
  );
  // The first message is kept, because later ones differ by request ids, and each change would edit
  // every ticket.
  const isSame = before?.kind === refusal.kind;
  const { kind, message } = isSame ? before : refusal;
  return {
    kind,
    message,
    until: now + delayMs,
    pauses,
    refusedRun: run,
    isReported: isSame && before.isReported === true,
  };
}
