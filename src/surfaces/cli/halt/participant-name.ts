/** Display names of the processes that acknowledge a halt. */

/** The halt record stores a process supervisor as `warden run/12`; JSON output keeps that name. */
export function participantName(stored: string): string {
  return stored.replace(/^warden /, 'process supervisor ');
}
