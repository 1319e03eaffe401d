/** The module map: which module a file belongs to, and which modules it may import. ARCHITECTURE.md draws the same map. */
import { posix } from 'node:path';

/** Each may import the ones before it. */
const FOUNDATION = ['kernel', 'structures', 'protocol', 'ports', 'contracts', 'trust'];
/** Deterministic modules that depend on the foundation alone. */
const SERVICES = ['budget', 'governance', 'host'];
/** A feature in this list may import the ones after it. Any other feature imports none. */
const FEATURE_CHAIN = ['repo', 'backup', 'ledger', 'run', 'memory'];
/** `features/fleet` is the one place that composes these. */
const FLEET_PARTS = ['flow', 'shards', 'memory', 'mesh'];
const FEATURE_PARTS = ['core', 'io', 'goals'];
const SURFACE_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  cli: ['shared', 'console', 'report', 'http', 'mcp', 'a2a'],
  http: ['shared', 'console', 'report'],
  report: ['shared', 'console'],
};
/** The files directly in `src/`. */
export const PUBLIC_API = '.';

/** Whether the module must behave the same everywhere: no clock, no machine randomness, nothing asynchronous. */
export function isDeterministic(module: string): boolean {
  return FOUNDATION.includes(module) || SERVICES.includes(module) || /^features\/[^/]+\/core$/.test(module);
}

/** `src/features/run/core/plan.ts` -> `features/run/core`, `src/runtime/embedded/x/y.ts` -> `runtime/embedded`; null outside `src`. */
export function moduleOf(path: string): string | null {
  const [top, ...folders] = path.split('/').slice(0, -1);
  if (top !== 'src') return null;
  const [layer, name, part = ''] = folders;
  if (layer === undefined) return PUBLIC_API;
  if (name === undefined || !['runtime', 'surfaces', 'features'].includes(layer)) return layer;
  return layer === 'features' && FEATURE_PARTS.includes(part) ? `${layer}/${name}/${part}` : `${layer}/${name}`;
}

export function mayImport(from: string, to: string): boolean {
  if (FOUNDATION.includes(to)) return !FOUNDATION.includes(from) || FOUNDATION.indexOf(to) < FOUNDATION.indexOf(from);
  if (from === PUBLIC_API) return !to.startsWith('surfaces/');
  const [layer, name = '', part] = from.split('/');
  const [toLayer, toName = '', toPart] = to.split('/');
  const isBelowPlatform = SERVICES.includes(to) || toLayer === 'runtime';
  // PostgreSQL stores commits in the embedded store's encoding.
  if (layer === 'runtime') return to === 'host' || (name === 'postgres' && to === 'runtime/embedded');
  if (layer === 'platform') return isBelowPlatform;
  if (layer === 'surfaces') {
    if (toLayer === 'surfaces') return (SURFACE_IMPORTS[name] ?? ['shared']).includes(toName);
    return to === 'platform' || (toLayer === 'features' && toPart !== 'core' && toPart !== 'io');
  }
  if (layer !== 'features') return false;
  if (part === 'core') return to === 'budget';
  if (part === 'io') return to === 'host' || toLayer === 'runtime';
  if (toLayer !== 'features') return isBelowPlatform || to === 'platform';
  if (toName === name) return toPart !== 'goals';
  if (name === 'fleet') return FLEET_PARTS.includes(toName) && toPart !== 'io';
  return toPart === undefined && FEATURE_CHAIN.includes(name) && FEATURE_CHAIN.indexOf(toName) > FEATURE_CHAIN.indexOf(name);
}

export function isModule(module: string): boolean {
  return isDeterministic(module) || [PUBLIC_API, 'platform'].includes(module) || /^(runtime|features|surfaces)\//.test(module);
}

/** The repository path that a relative import in `path` refers to. */
export function resolveImport(path: string, specifier: string): string {
  return posix.normalize(posix.join(posix.dirname(path), specifier));
}
