/**
 * Loads the goal modules that `--goal` names: `./pack.ts`, `./pack.ts#name` or an installed
 * package, each with an optional argument. A module exports one goal or a "pack", which is a named
 * list of goals. The modules run in this process without a sandbox, so only those on the command
 * line are loaded.
 */
import { stat } from 'node:fs/promises';
import { registerHooks } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isRecord } from '../../../../core/kernel/copy.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { goalFrom, errorMessage } from './goal-definition.ts';
import type { Goal, GoalPack } from './goal-types.ts';
import type { RunRequest } from '../../types.ts';

export interface GoalLocations {
  /** Files are resolved from here. */
  readonly cwd: string;
  /** Packages are resolved from here. */
  readonly repository: string;
  /** How long a module may take to load, and its `plan()` to return. Default: one minute. */
  readonly timeoutMs?: number;
}

// Matches a file with an optional `#name` and argument. The path ends at its extension, so it may
// contain spaces.
const FILE =
  /^(?<source>(?:\.{0,2}\/.*?|[^\s#]+)\.[cm]?[jt]s)(?:#(?<name>\S*))?(?:\s+(?<argument>.*))?$/s;
/** Matches the name of a built-in goal or a package, with an optional `#name` and argument. */
const WORD = /^(?<source>[^\s#]*)(?:#(?<name>\S*))?(?:\s+(?<argument>.*))?$/s;
const PATH = /^(?:\.{1,2}(?:\/|$)|\/)/;
const EXTENSION = /\.[cm]?[jt]s$/;
/** A reserved goal name. The built-in tasks that repair failing checks belong to this goal. */
const RESERVED = 'red';
const GUIDE = 'see docs/reference/goals.md';

/**
 * Replaces each module among `request.goals` by the names of its goals, and adds those goals to
 * `request.packs`.
 */
export async function withGoalModules(
  request: RunRequest,
  where: GoalLocations,
): Promise<Outcome<RunRequest>> {
  const builtIn = new Set(request.packs.flatMap((pack) => pack.goals.map((goal) => goal.name)));
  const loaded = new Map<string, { readonly url: string; readonly source: string }>();
  const packs: GoalPack[] = [...request.packs];
  const goals: string[] = [];
  for (const text of request.goals.map((each) => each.trim())) {
    const { source = '', name, argument = '' } = (FILE.exec(text) ?? WORD.exec(text))?.groups ?? {};
    const url = builtIn.has(source) ? null : await locate(source, where);
    if (url?.ok === false) return url;
    if (url === null) {
      goals.push(text); // a built-in goal, or a name that planning reports as unknown
      continue;
    }
    const exported = await load(url.value, source, where.timeoutMs ?? 60_000);
    if (!exported.ok) return exported;
    const selected = select(exported.value, source, name);
    if (!selected.ok) return selected;
    for (const goal of selected.value) {
      const earlier = loaded.get(goal.name);
      if (
        builtIn.has(goal.name) ||
        goal.name === RESERVED ||
        (earlier !== undefined && earlier.url !== url.value)
      ) {
        const other = earlier === undefined ? 'a built-in goal' : `a goal in ${earlier.source}`;
        return refuse({
          kind: 'usage',
          what: `goal ${goal.name} in ${source} has the same name as ${other}`,
          next: `rename it in ${source}`,
        });
      }
      if (earlier === undefined) packs.push({ name: source, goals: [goal] });
      loaded.set(goal.name, { url: url.value, source });
      goals.push(`${goal.name} ${argument}`.trim());
    }
  }
  return { ok: true, value: { ...request, packs, goals } };
}

/** Returns the module's URL, or null if `source` is neither a file nor an installed package. */
async function locate(
  source: string,
  { cwd, repository }: GoalLocations,
): Promise<Outcome<string> | null> {
  const path = resolve(cwd, source);
  const isPath = PATH.test(source);
  if (isPath || EXTENSION.test(source)) {
    const entry = await stat(path).catch(() => null);
    if (entry?.isFile() === true && EXTENSION.test(source)) {
      return { ok: true, value: pathToFileURL(path).href };
    }
    if (isPath && entry !== null) {
      return refuse({
        kind: 'usage',
        what: `goal module ${source} is not a .ts, .js or .mjs file`,
        next: 'name the file that exports the goal',
      });
    }
  }
  const installed = isPath ? null : locatePackage(source, repository);
  if (installed !== null || !(isPath || EXTENSION.test(source))) return installed;
  return refuse({
    kind: 'missing',
    what: `goal module ${source} does not exist`,
    details: [`looked for ${path}`],
    next: 'correct the path after --goal',
  });
}

function locatePackage(name: string, repository: string): Outcome<string> | null {
  if (!/^@?\w[\w./-]*$/.test(name)) return null;
  // A temporary hook makes `import.meta.resolve` resolve from the repository, for which it has no
  // stable option. `require.resolve` would miss ESM-only exports.
  const parentURL = pathToFileURL(join(repository, 'package.json')).href;
  const hooks = registerHooks({
    resolve: (specifier, context, next) => next(specifier, { ...context, parentURL }),
  });
  try {
    const url = import.meta.resolve(name);
    return url.startsWith('file:') ? { ok: true, value: url } : null;
  } catch (error) {
    if (errorCode(error) === 'ERR_MODULE_NOT_FOUND') return null;
    return refuse({
      kind: 'missing',
      what: `cannot resolve the goal package ${name}`,
      details: [errorMessage(error)],
      next: 'name a module that it exports',
    });
  } finally {
    hooks.deregister();
  }
}

async function load(
  url: string,
  source: string,
  timeoutMs: number,
): Promise<Outcome<readonly Goal[]>> {
  let module: Readonly<Record<string, unknown>>;
  try {
    module = await withTimeout(
      timeoutMs,
      'the import',
      import(url) as Promise<Record<string, unknown>>,
    );
  } catch (error) {
    const next =
      errorCode(error) === 'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING'
        ? 'publish the package as JavaScript: Node does not run TypeScript under node_modules'
        : 'fix the module; nothing was started';
    return refuse({
      kind: 'missing',
      what: `cannot load the goal module ${source}`,
      details: errorMessage(error).split('\n'),
      next,
    });
  }
  try {
    const goals = goalsIn(module).map((goal): Goal => ({
      ...goal,
      plan: (scene) => withTimeout(timeoutMs, 'plan()', goal.plan(scene)),
    }));
    const duplicate = goals.find(
      (goal, index) => goals.findIndex(({ name }) => name === goal.name) < index,
    );
    if (duplicate !== undefined) {
      throw new TypeError(`two of its goals are named ${duplicate.name}`);
    }
    return { ok: true, value: goals };
  } catch (error) {
    return refuse({
      kind: 'missing',
      what: `${source} is not a valid goal module: ${errorMessage(error)}`,
      next: GUIDE,
    });
  }
}

function goalsIn(module: Readonly<Record<string, unknown>>): Goal[] {
  // The exports of a CommonJS module arrive as its default export.
  const exported =
    module.pack ?? (isRecord(module.default) ? module.default.pack : undefined) ?? module.default;
  if (exported === undefined) {
    throw new TypeError('it has neither a default export nor an export named "pack"');
  }
  if (!isRecord(exported) || !('goals' in exported)) return [goalFrom(exported)];
  if (!Array.isArray(exported.goals) || exported.goals.length === 0) {
    throw new TypeError('"goals" must be a non-empty array');
  }
  return Array.from(exported.goals as unknown[], goalFrom);
}

/**
 * Selects the goal called `name`. Without a name, selects the module's only goal, or those that run
 * by default.
 */
function select(
  goals: readonly Goal[],
  source: string,
  name: string | undefined,
): Outcome<readonly Goal[]> {
  const selected = goals.filter((goal) =>
    name === undefined ? goals.length === 1 || goal.runByDefault : goal.name === name,
  );
  if (selected.length > 0) return { ok: true, value: selected };
  return refuse({
    kind: 'usage',
    what:
      name === undefined
        ? `${source} has ${goals.length} goals and none runs by default`
        : `${source} has no goal "${name}"`,
    details: goals.map((goal) => `--goal ${source}#${goal.name}    ${goal.description}`),
    next: 'choose one of these',
  });
}

/**
 * Adds a timeout to a promise. Without the timer, a promise that never settles would let the
 * process exit silently.
 */
function withTimeout<T>(ms: number, what: string, promise: Promise<T>): Promise<T> {
  const { promise: timeout, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => reject(new Error(`${what} did not finish within ${ms / 1000} s`)),
    ms,
  );
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer));
}

function errorCode(error: unknown): unknown {
  return isRecord(error) ? error.code : undefined;
}
