/**
 * The module map: which module a file belongs to, and which modules it may import. ARCHITECTURE.md
 * draws the same map.
 */
import { posix } from 'node:path';

/** Each may import the ones before it. */
const FOUNDATION = ['kernel', 'structures', 'protocol', 'ports', 'contracts', 'trust'].map(
  (name) => `core/${name}`,
);
/** The rest of `core/` depends on the foundation alone. */
const SERVICES = ['core/governance', 'core/host'];
/** Loads the application's model SDKs, and prices their calls. */
const LLM_PLATFORM = 'platform/llm';
/**
 * Folders of a feature that follow the rules of a feature themselves, so that they cannot import
 * the rest of it.
 */
const INNER_FEATURES: Readonly<Record<string, string>> = {
  'features/fleet/engine': 'features/engine',
  'features/fleet/llm': 'features/llm',
  'features/fleet/mesh/core': 'features/mesh/core',
  'features/runs/forges': 'features/forges',
};
/** The features whose API a feature may import. */
const FEATURE_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  fleet: ['engine', 'memory', 'mesh'],
  runs: ['memory', 'forges'],
  llm: ['engine'],
};
const FEATURE_PARTS = ['contracts', 'budget', 'core', 'io', 'goals', 'config'];
/** The parts of a feature that the layers above it may import, besides the feature itself. */
const API_PARTS = ['contracts', 'budget', 'goals', 'config'];
/** The adapters of runs to git and to agents' programs, which operations use too. */
const RUN_ADAPTERS = ['features/runs/workspace/io', 'features/runs/agents/io'];
/** The `io/` folders of a run's stages. Each may import the ones before it. */
const RUN_IO = [...RUN_ADAPTERS, 'features/runs/checks/io', 'features/runs/goals/io'];
/** Each may import the ones after it, and the files directly in `operations/` may import all. */
const OPERATION_CHAIN = ['repo', 'backup', 'ledger'];
const SURFACE_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  cli: ['shared', 'console', 'report', 'http', 'mcp', 'a2a'],
  report: ['shared', 'console', 'http'],
  http: ['shared', 'console'],
};
/** The modules that only list what the package exports. They may take a name from any file. */
export const PUBLIC_API: readonly string[] = ['entry'];
/** The layers in which each folder is a module. */
const DIVIDED_LAYERS = /^(?:core|runtime|features|operations|surfaces)$/;

/**
 * Whether the module must behave the same everywhere: no clock, no machine randomness, nothing
 * asynchronous.
 */
export function isDeterministic(module: string): boolean {
  return (
    FOUNDATION.includes(module) ||
    SERVICES.includes(module) ||
    /^features\/.+\/(?:contracts|budget|core)$/.test(module)
  );
}

/**
 * `src/features/runs/plan/core/plan.ts` -> `features/runs/core`, `src/runtime/embedded/x/y.ts` ->
 * `runtime/embedded`; null outside `src`. `src/migrations/` mirrors `src/`, and each of its files
 * belongs to the module whose data it reads.
 */
export function moduleOf(path: string): string | null {
  const [top, ...folders] = path
    .replace(/^src\/migrations\//, 'src/')
    .split('/')
    .slice(0, -1);
  if (top !== 'src') return null;
  const [layer, name, part = '', inner = ''] = folders;
  if (layer === undefined) return '.';
  if (`${layer}/${name}` === LLM_PLATFORM) return LLM_PLATFORM;
  if (layer === 'operations' && !OPERATION_CHAIN.includes(name ?? '')) return layer;
  if (name === undefined || !DIVIDED_LAYERS.test(layer)) return layer;
  if (layer === 'features' && name === 'runs') {
    if (part === 'forges') return 'features/runs/forges';
    // The stages' deterministic parts form one state machine with the run's actor.
    if (inner === 'core') return 'features/runs/core';
    if (inner === 'io') return `features/runs/${part}/io`;
    if (part === 'goals' && inner === 'engine') return 'features/runs';
  }
  if (layer === 'features' && name === 'fleet') {
    if (inner === 'core' && (part === 'engine' || part === 'mesh')) {
      return `features/fleet/${part}/core`;
    }
    if (part === 'engine' || part === 'llm') return `features/fleet/${part}`;
  }
  const hasParts = layer === 'features' || layer === 'operations';
  return hasParts && FEATURE_PARTS.includes(part) ? `${layer}/${name}/${part}` : `${layer}/${name}`;
}

export function mayImport(from: string, to: string): boolean {
  const [layer, name = '', ...parts] = asFeature(from).split('/');
  const [toLayer, toName = '', ...toParts] = asFeature(to).split('/');
  const part = parts.at(-1);
  const toPart = toParts.at(-1);
  if (FOUNDATION.includes(to)) {
    return !FOUNDATION.includes(from) || FOUNDATION.indexOf(to) < FOUNDATION.indexOf(from);
  }
  if (PUBLIC_API.includes(from)) return toLayer !== 'surfaces' && to !== 'entry';
  const isBelowPlatform = SERVICES.includes(to) || toLayer === 'runtime';
  // PostgreSQL stores commits in the embedded store's encoding.
  if (layer === 'runtime') {
    return to === 'core/host' || (name === 'postgres' && to === 'runtime/embedded');
  }
  if (layer === 'platform') return isBelowPlatform || to === 'platform';
  const isApi = toPart === undefined || API_PARTS.includes(toPart);
  if (layer === 'surfaces') {
    if (toLayer === 'surfaces') return (SURFACE_IMPORTS[name] ?? ['shared']).includes(toName);
    return to === 'platform' || ((toLayer === 'features' || toLayer === 'operations') && isApi);
  }
  if (layer !== 'features' && layer !== 'operations') return false;
  if (part === 'contracts') return false;
  if (to === `${layer}/${name}/contracts` || to === `${layer}/${name}/budget`) return true;
  if (part === 'core' || part === 'budget') return false;
  if (to === LLM_PLATFORM) return true;
  if (RUN_IO.includes(from) && RUN_IO.includes(to)) {
    return RUN_IO.indexOf(to) < RUN_IO.indexOf(from);
  }
  if (part === 'io') {
    return (
      to === 'core/host' ||
      toLayer === 'runtime' ||
      (layer === 'operations' && RUN_ADAPTERS.includes(to))
    );
  }
  if (isBelowPlatform || to === 'platform') return true;
  if (toLayer === layer && toName === name) return toPart !== 'goals' && toPart !== 'config';
  if (layer === 'features') {
    return (
      toLayer === layer &&
      (FEATURE_IMPORTS[name] ?? []).includes(toName) &&
      (toPart === undefined || toPart === 'core')
    );
  }
  if (toLayer === 'features') return (isApi && toPart !== 'goals') || RUN_ADAPTERS.includes(to);
  return (
    toLayer === layer &&
    toPart === undefined &&
    OPERATION_CHAIN.indexOf(toName) > OPERATION_CHAIN.indexOf(name)
  );
}

function asFeature(module: string): string {
  const inner = Object.entries(INNER_FEATURES).find(([folder]) => module.startsWith(folder));
  return inner === undefined ? module : module.replace(...inner);
}

export function isModule(module: string): boolean {
  const isLayer = ['entry', 'platform', LLM_PLATFORM, 'operations'].includes(module);
  return (
    isLayer || isDeterministic(module) || /^(runtime|features|operations|surfaces)\//.test(module)
  );
}

/** The repository path that a relative import in `path` refers to. */
export function resolveImport(path: string, specifier: string): string {
  return posix.normalize(posix.join(posix.dirname(path), specifier));
}
