/**
 * Decides, from the ports on which a preview listens, when it has started and which port serves its
 * page.
 */
import type { PreviewProcess } from './detect-processes.ts';

/**
 * Many servers ignore `$PORT`. Another port is taken once the list of ports has not changed for
 * this long.
 */
export const SETTLE_MS = 3000;

export type Startup =
  | { readonly state: 'starting' }
  | { readonly state: 'started'; readonly port: number }
  | { readonly state: 'ambiguous'; readonly ports: readonly number[] };

/** The first process serves the page. `given` is its `$PORT`, unless it has a port of its own. */
export function startupState(
  processes: readonly PreviewProcess[],
  listening: readonly number[],
  given: number,
  isSettled: boolean,
): Startup {
  const known = processes.flatMap(({ port }) => port ?? []);
  const servers = processes.filter(({ isServer }) => isServer);
  if (listening.length < servers.length || known.some((port) => !listening.includes(port))) {
    return { state: 'starting' };
  }

  const port = processes[0]!.port ?? given;
  if (listening.includes(port)) return { state: 'started', port };
  const others = listening.filter((each) => !known.includes(each));
  if (!isSettled || others.length === 0) return { state: 'starting' };
  return others.length === 1
    ? { state: 'started', port: others[0]! }
    : { state: 'ambiguous', ports: others };
}
