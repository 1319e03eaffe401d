/**
 * Tells the operator on standard error that a command waits for people, who may take much longer
 * than programs.
 */
import { formatDuration } from '../../../core/kernel/index.ts';
import type { FleetConnection } from '../../../features/fleet/index.ts';
import type { PeopleListener } from '../../../features/fleet/mesh/gather/gather-method.ts';
import { Broadcast } from '../../../features/fleet/engine/definition/member-rules.ts';
import type { Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

const POLL_MS = 1_000;

export function announcePeople(surface: Surface): PeopleListener {
  return (names, until, type) => {
    // A broadcast does not wait for them.
    if (type !== Broadcast.type) announce(surface, names, until);
  };
}

/**
 * Announces the member of a delegated task if it is a person. Returns a function that stops asking
 * the fleet.
 */
export function announceAssignee(
  surface: Surface,
  connection: FleetConnection,
  key: string,
): () => void {
  const done = new AbortController();
  let isAsking = false;
  const ask = async (): Promise<void> => {
    isAsking = true;
    // The task's own request reports the errors.
    const assignment = await connection
      .request({ op: 'assignment', key }, done.signal)
      .catch(() => null);
    isAsking = false;
    if (assignment === null || done.signal.aborted) return;
    stop();
    if (assignment.isPerson === true) announce(surface, [assignment.member], assignment.deadline);
  };
  const cancel = surface.every(POLL_MS, () => {
    if (!isAsking) void ask();
  });
  const stop = (): void => {
    cancel();
    done.abort();
  };
  return stop;
}

function announce(surface: Surface, names: readonly string[], until: number): void {
  const time = new Date(until).toISOString().replace(/\.\d+/, '');
  const left = formatDuration(Math.max(0, Math.round((until - surface.now()) / 1000) * 1000));
  const who = clean(names.join(', '));
  surface.stderr.write(
    `waiting for ${who} to answer in the console's inbox, until ${time} (${left}); --timeout sets the limit\n`,
  );
}
