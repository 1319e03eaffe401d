/**
 * Finds runtime import cycles: modules that import each other at load time. Type-only imports do
 * not count.
 */
import type { ModuleGraph } from '../../checks/io/for-programs.ts';

export interface Cycles {
  /** The shortest cycle, with its first module repeated at the end. Empty if there is none. */
  readonly shortest: readonly string[];
  /** The strongly connected components: groups of modules that all depend on each other. */
  readonly groups: readonly (readonly string[])[];
}

/** Whether `from` imports a value from `to`, rather than only types. */
export type NeedsValue = (from: string, to: string) => boolean;

/**
 * Finds the groups in O(modules + imports), then runs a breadth-first search from each of their
 * modules for the shortest cycle. Only the modules that `among` accepts are considered.
 */
export function findImportCycles(
  graph: ModuleGraph,
  among: (path: string) => boolean,
  needs: NeedsValue,
): Cycles {
  const edges = new Map<string, string[]>();
  for (const [path, node] of graph.modules) {
    if (among(path)) {
      edges.set(path, [
        ...new Set(
          node.imports
            .filter((one) => one.kind === 'load' && among(one.path) && graph.modules.has(one.path))
            .map((one) => one.path),
        ),
      ]);
    }
  }
  // Drop type-only edges, which the compiler erases. That test is expensive, so apply it only to
  // the few edges inside groups.
  for (const group of stronglyConnectedComponents(edges)) {
    for (const path of group) {
      edges.set(
        path,
        edges.get(path)!.filter((to) => !group.includes(to) || needs(path, to)),
      );
    }
  }
  const groups = stronglyConnectedComponents(edges);
  let shortest: readonly string[] = [];
  for (const group of groups) {
    for (const path of group) {
      const found = cycleThrough(path, edges);
      if (shortest.length === 0 || found.length < shortest.length) shortest = found;
    }
  }
  return { shortest, groups };
}

/**
 * Returns the strongly connected components with more than one module, using an iterative form of
 * Tarjan's algorithm.
 */
function stronglyConnectedComponents(edges: ReadonlyMap<string, readonly string[]>): string[][] {
  const index = new Map<string, number>();
  const lowLink = new Map<string, number>();
  const stack: string[] = [];
  const onStack = new Set<string>();
  const groups: string[][] = [];
  for (const start of edges.keys()) {
    if (index.has(start)) continue;
    const callStack: { readonly path: string; next: number }[] = [];
    const enter = (path: string): void => {
      index.set(path, index.size);
      lowLink.set(path, index.get(path)!);
      stack.push(path);
      onStack.add(path);
      callStack.push({ path, next: 0 });
    };
    enter(start);
    while (callStack.length > 0) {
      const top = callStack.at(-1)!;
      const to = edges.get(top.path)![top.next];
      if (to !== undefined) {
        top.next += 1;
        if (!index.has(to) && edges.has(to)) {
          enter(to);
        } else if (onStack.has(to)) {
          lowLink.set(top.path, Math.min(lowLink.get(top.path)!, index.get(to)!));
        }
        continue;
      }
      callStack.pop();
      const caller = callStack.at(-1);
      if (caller !== undefined) {
        lowLink.set(caller.path, Math.min(lowLink.get(caller.path)!, lowLink.get(top.path)!));
      }
      if (lowLink.get(top.path) !== index.get(top.path)) continue;
      const group = stack.splice(stack.indexOf(top.path));
      for (const path of group) onStack.delete(path);
      if (group.length > 1) groups.push(group.toSorted());
    }
  }
  return groups;
}

function cycleThrough(start: string, edges: ReadonlyMap<string, readonly string[]>): string[] {
  const from = new Map<string, string>();
  const queue = [start];
  for (const path of queue) {
    for (const to of edges.get(path) ?? []) {
      if (to === start) {
        const back = [start];
        for (let at = path; at !== start; at = from.get(at)!) back.unshift(at);
        return [start, ...back];
      }
      if (!from.has(to)) {
        from.set(to, path);
        queue.push(to);
      }
    }
  }
  return [];
}
