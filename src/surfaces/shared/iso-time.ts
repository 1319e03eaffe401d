/** The form of a time in JSON documents: ISO 8601, in UTC. */
export function iso(ms: number): string {
  return new Date(ms).toISOString();
}
