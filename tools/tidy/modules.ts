/** The module map: which module a file belongs to, and which modules it may import. ARCHITECTURE.md draws the same map. */
import { posix } from 'node:path';

/** Each may import the ones before it. */
const FOUNDATION = ['kernel', 'structures', 'protocol', 'ports', 'contracts', 'trust'].map((name) => `core/${name}`);
/** The rest of `core/` depends on the foundation alone. */
const SERVICES = ['core/budget', 'core/governance', 'core/host'];
/** The features whose API a feature may import. */
const FEATURE_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  fleet: ['engine', 'memory', 'mesh'],
  run: ['memory', 'forges'],
  llm: ['engine'],
};
const FEATURE_PARTS = ['contracts', 'core', 'io', 'goals', 'config'];
/** The `io/` folders of a run's stages. Each may import the ones before it. */
const RUN_IO = ['features/run/checks/io', 'features/run/goals/io'];
/** Each may import the ones after it, and the files directly in `operations/` may import all. */
const OPERATION_CHAIN = ['repo', 'backup', 'ledger'];
const SURFACE_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  cli: ['shared', 'console', 'report', 'http', 'mcp', 'a2a'],
  report: ['shared', 'console', 'http'],
  http: ['shared', 'console'],
};
/** The modules that only list what the package exports. They may take a name from any file. */
export const PUBLIC_API: readonly string[] = ['entry'];
/** The fleet's engine imports nothing else of the fleet, and follows the rules of a feature. */
const ENGINE = 'features/fleet/engine';
/** The layers in which each folder is a module. */
const DIVIDED_LAYERS = /^(?:core|runtime|shared|features|operations|surfaces)$/;

/** Whether the module must behave the same everywhere: no clock, no machine randomness, nothing asynchronous. */
export function isDeterministic(module: string): boolean {
  return FOUNDATION.includes(module) || SERVICES.includes(module) || /^features\/.+\/(?:contracts|core)$/.test(module);
}

/**
 * `src/features/run/plan/core/plan.ts` -> `features/run/core`, `src/runtime/embedded/x/y.ts` -> `runtime/embedded`; null outside `src`.
 * `src/migrations/` mirrors `src/`, and each of its files belongs to the module whose data it reads.
 */
export function moduleOf(path: string): string | null {
  const [top, ...folders] = path
    .replace(/^src\/migrations\//, 'src/')
    .split('/')
    .slice(0, -1);
  if (top !== 'src') return null;
  const [layer, name, part = '', inner = ''] = folders;
  if (layer === undefined) return '.';
  if (layer === 'operations' && !OPERATION_CHAIN.includes(name ?? '')) return layer;
  if (name === undefined || !DIVIDED_LAYERS.test(layer)) return layer;
  if (layer === 'features' && name === 'run') {
    // The stages' deterministic parts form one state machine with the run's actor.
    if (inner === 'core') return 'features/run/core';
    if (inner === 'io') return `features/run/${part}/io`;
    if (part === 'goals' && inner === 'engine') return 'features/run';
  }
  if (layer === 'features' && name === 'fleet' && part === 'engine') return inner === 'core' ? `${ENGINE}/core` : ENGINE;
  const hasParts = layer === 'features' || layer === 'operations';
  return hasParts && FEATURE_PARTS.includes(part) ? `${layer}/${name}/${part}` : `${layer}/${name}`;
}

export function mayImport(from: string, to: string): boolean {
  const [layer, name = '', ...parts] = from.replace(ENGINE, 'features/engine').split('/');
  const [toLayer, toName = '', ...toParts] = to.replace(ENGINE, 'features/engine').split('/');
  const part = parts.at(-1);
  const toPart = toParts.at(-1);
  if (FOUNDATION.includes(to)) return !FOUNDATION.includes(from) || FOUNDATION.indexOf(to) < FOUNDATION.indexOf(from);
  if (PUBLIC_API.includes(from)) return toLayer !== 'surfaces' && to !== 'entry';
  const isBelowPlatform = SERVICES.includes(to) || toLayer === 'runtime';
  // PostgreSQL stores commits in the embedded store's encoding.
  if (layer === 'runtime') return to === 'core/host' || (name === 'postgres' && to === 'runtime/embedded');
  if (layer === 'platform') return isBelowPlatform;
  if (layer === 'shared') return isBelowPlatform || to === 'platform' || toLayer === 'shared';
  if (layer === 'surfaces') {
    if (toLayer === 'surfaces') return (SURFACE_IMPORTS[name] ?? ['shared']).includes(toName);
    const isApi = toPart === undefined || toPart === 'goals' || toPart === 'config';
    return to === 'platform' || ((toLayer === 'features' || toLayer === 'operations') && isApi);
  }
  if (layer !== 'features' && layer !== 'operations') return false;
  if (part === 'contracts') return false;
  if (to === `${layer}/${name}/contracts`) return true;
  if (part === 'core') return to === 'core/budget';
  if (toLayer === 'shared') return true;
  if (RUN_IO.includes(from) && RUN_IO.includes(to)) return RUN_IO.indexOf(to) < RUN_IO.indexOf(from);
  if (part === 'io') return to === 'core/host' || toLayer === 'runtime';
  if (isBelowPlatform || to === 'platform') return true;
  if (toLayer === layer && toName === name) return toPart !== 'goals' && toPart !== 'config';
  if (layer === 'features') {
    return toLayer === layer && (FEATURE_IMPORTS[name] ?? []).includes(toName) && (toPart === undefined || toPart === 'core');
  }
  if (toLayer === 'features') return toPart === undefined || toPart === 'config';
  return toLayer === layer && toPart === undefined && OPERATION_CHAIN.indexOf(toName) > OPERATION_CHAIN.indexOf(name);
}

export function isModule(module: string): boolean {
  const isLayer = ['entry', 'platform', 'operations'].includes(module);
  return isLayer || isDeterministic(module) || /^(runtime|shared|features|operations|surfaces)\//.test(module);
}

/** The repository path that a relative import in `path` refers to. */
export function resolveImport(path: string, specifier: string): string {
  return posix.normalize(posix.join(posix.dirname(path), specifier));
}
