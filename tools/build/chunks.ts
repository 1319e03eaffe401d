/**
 * Decides which modules share a chunk: those that the same workloads load. Whatever loads a module
 * also loads its imports, so the chunks have no cycles. The bundler splits the modules that no
 * workload loads.
 */
import { resolve } from 'node:path';
import type { OutputChunk } from 'rolldown';
import { sourceFiles } from './entries.ts';
import { COMMANDS, COMMON, SERVICES, SMALL_CHARS_MAX, type Workloads } from './workloads.ts';

/** Separates the workloads in a chunk's name. */
export const SEPARATOR = '~';

/**
 * `modules` is a build with one file for each module. Returns the name of the chunk by module id.
 */
export function groupModules(
  modules: readonly OutputChunk[],
  entries: readonly string[],
): Map<string, string> {
  const graph = new ModuleGraph(modules);
  const commonLoaders = graph.loadersAmong(COMMON);
  const serviceLoaders = graph.loadersAmong(SERVICES);
  const closures = graph
    .find([...COMMANDS, ...entries])
    .map((root) => [...graph.withImports([root])]);
  const small = new Set(closures.filter((closure) => codeSize(closure) <= SMALL_CHARS_MAX).flat());

  const chunkName = (module: OutputChunk): string | undefined => {
    const common = commonLoaders(module);
    const services = serviceLoaders(module);
    const size = small.has(module) ? 'small' : 'large';
    if (common.length > 0) {
      return [...common, size, small.has(module) || services.length > 0].join(SEPARATOR);
    }
    return services.length > 0 ? [...services, size].join(SEPARATOR) : undefined;
  };

  // A program starts to work when it is loaded, so no other module may need its file.
  const imported = new Set(
    modules.flatMap(({ imports, dynamicImports }) => [...imports, ...dynamicImports]),
  );
  const groups = new Map<string, string>();
  for (const module of modules.filter(({ fileName }) => imported.has(fileName))) {
    const name = /.*node_modules\/([^/]+)/.exec(module.fileName)?.[1] ?? chunkName(module);
    if (name !== undefined && module.facadeModuleId !== null) {
      groups.set(module.facadeModuleId, name);
    }
  }
  return groups;
}

/** In a cycle, a module may run before one that it imports. */
export function assertNoCycle(chunks: readonly OutputChunk[]): void {
  const graph = new ModuleGraph(chunks);
  const cyclic = chunks.filter((chunk) => graph.withImports(graph.importsOf(chunk)).has(chunk));
  if (cyclic.length > 0) {
    throw new Error(
      `these chunks import each other: ${cyclic.map(({ fileName }) => fileName).join(', ')}`,
    );
  }
}

const codeSize = (modules: readonly OutputChunk[]): number =>
  modules.reduce((sum, { code }) => sum + code.length, 0);

class ModuleGraph {
  readonly #byFile: ReadonlyMap<string, OutputChunk>;
  readonly #byId: ReadonlyMap<string | null, OutputChunk>;

  constructor(modules: readonly OutputChunk[]) {
    this.#byFile = new Map(modules.map((module) => [module.fileName, module]));
    this.#byId = new Map(modules.map((module) => [module.facadeModuleId, module]));
  }

  find(patterns: readonly string[]): OutputChunk[] {
    return patterns.flatMap((pattern) => {
      const found = sourceFiles(`${pattern}.ts`).flatMap(
        (file) => this.#byId.get(resolve('src', file)) ?? [],
      );
      if (found.length === 0) {
        throw new Error(`tools/build/workloads.ts names ${pattern}, which matches no module`);
      }
      return found;
    });
  }

  importsOf({ imports }: OutputChunk): OutputChunk[] {
    return imports.flatMap((file) => this.#byFile.get(file) ?? []);
  }

  withImports(roots: readonly OutputChunk[]): Set<OutputChunk> {
    const loaded = new Set(roots);
    for (const module of loaded) {
      for (const imported of this.importsOf(module)) loaded.add(imported);
    }
    return loaded;
  }

  /** Returns a function that names the workloads that load a module. */
  loadersAmong(workloads: Workloads): (module: OutputChunk) => string[] {
    const all = Object.entries(workloads).map(([name, patterns]) => ({
      name,
      loaded: this.withImports(this.find(patterns)),
    }));
    return (module) => all.filter(({ loaded }) => loaded.has(module)).map(({ name }) => name);
  }
}
