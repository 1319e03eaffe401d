/** Parses the names that a user types for a part of a mesh of numbered agents: a sector, a cluster, an agent or a class. */

/** Whether `name` refers to the mesh, or to a sector, cluster or agent of it. */
export function namesMesh(name: string | null | undefined): name is string {
  return /^(?:mesh$|sector|cluster|agent)/.test(name ?? '');
}

/** Normalizes a target, so that `7`, `sector-7` and `sector/7` are the same. Returns undefined for the whole mesh. */
export function normalizeMeshTarget(name: string | undefined): string | undefined {
  if (name === undefined || name === 'all') return undefined;
  return /^\d+$/.test(name)
    ? `sector/${name}`
    : name
        .toLowerCase()
        .replace(/^(sector|cluster|agent)-/, '$1/')
        .replace(/^class\/(.)$/, (_, letter: string) => `class/${letter.toUpperCase()}`);
}
