/**
 * Finds out why a WebSocket did not open, which its API does not tell, with a plain request to the
 * same address.
 */
import { SkeinError } from '../../../core/kernel/errors.ts';

const PROBE_MS = 2_000;
const NO_UPGRADE =
  'the node answers, but the WebSocket upgrade does not reach it: a proxy must pass on the Upgrade and Connection headers';

export class UpgradeProbe {
  /**
   * The addresses that answered the last probe with 426. Once proves nothing, because the node may
   * just have started.
   */
  readonly #suspects = new Set<string>();

  /** Call it after each connection. Returns a more exact error, or null. */
  async explain(url: string, wasRefused: boolean): Promise<SkeinError | null> {
    const wasSuspect = this.#suspects.delete(url);
    if (!wasRefused || !(await requiresUpgrade(url))) return null;
    this.#suspects.add(url);
    return wasSuspect
      ? new SkeinError('unavailable', `${new URL(url).origin}: ${NO_UPGRADE}`)
      : null;
  }
}

async function requiresUpgrade(url: string): Promise<boolean> {
  try {
    const response = await fetch(url.replace('ws', 'http'), {
      redirect: 'manual',
      signal: AbortSignal.timeout(PROBE_MS),
    });
    await response.body?.cancel();
    return response.status === 426;
  } catch {
    return false;
  }
}
