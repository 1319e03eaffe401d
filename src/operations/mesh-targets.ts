/**
 * Parses the names that a user types for a part of a mesh: a sector, a cluster, an agent or a
 * class.
 */

/** Whether `name` refers to the mesh, or to a sector, cluster or agent of it. */
export function namesMesh(name: string | null | undefined): name is string {
  return /^(?:mesh$|(?:sector|cluster|agent|class)\/|(?:sector|cluster|agent)-\d+$)/.test(
    name ?? '',
  );
}

/**
 * Returns a form of the name in which `7`, `Sector-7` and `sector/7` are equal, and so are
 * `agent/a` and `a`.
 */
export function normalizeMeshTarget(name: string): string {
  if (name === 'all') return 'mesh';
  if (/^\d+$/.test(name)) return `sector/${name}`;
  return name
    .toLowerCase()
    .replace(/^(sector|cluster|agent)-/, '$1/')
    .replace(/^agent\//, '');
}
