/**
 * The name under which a process supervisor acknowledges halts. Halt records and JSON output have
 * always called it `warden`, so that word is translated here.
 */
const STORED_PREFIX = 'warden ';

/** `work` is what it supervises, such as `run/12`. */
export function supervisorName(work: string): string {
  return STORED_PREFIX + work;
}

/** What the supervisor with this name supervises, or null if it is another participant's name. */
export function supervisedWork(name: string): string | null {
  return name.startsWith(STORED_PREFIX) ? name.slice(STORED_PREFIX.length) : null;
}
