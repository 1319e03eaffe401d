/**
 * Imports a user's fleet file. A later load picks up changes to that file, to its local imports and
 * to its environment files.
 */
import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import { isFleet } from '../../../features/fleet/brand.ts';
import type { FleetDefinition } from '../../../features/fleet/index.ts';
import { describeValue, errorMessage } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';
import { applyEnvFiles } from './env-file.ts';
import { ProjectLoader } from './loader/hooks.ts';
import { AliasError } from './loader/resolve.ts';
import { isFile } from './loader/tsconfig.ts';

const DEFAULT_FILES = [
  'fleet.ts',
  'fleet.mts',
  'fleet.js',
  'fleet.mjs',
  'fleet.tsx',
  'fleet.jsx',
  'fleet.cts',
  'fleet.cjs',
];

const loader = new ProjectLoader();
let envPaths: readonly string[] = [];

/**
 * The files to watch for changes: the source, tsconfig and environment files of all fleets loaded
 * so far.
 */
export function loadedFiles(): readonly string[] {
  return [...loader.localFiles, ...loader.configs.files, ...envPaths];
}

export function defaultFleetFile(cwd: string): string {
  return DEFAULT_FILES.find((name) => isFile(resolve(cwd, name))) ?? DEFAULT_FILES[0]!;
}

/**
 * Imports a user's module as a fleet file is imported, for example with its tsconfig aliases.
 * Rejects as `import` does.
 */
export function importModule(
  file: string,
  cwd: string,
): Promise<Readonly<Record<string, unknown>>> {
  return loader.import(realpathSync(resolve(cwd, file)), cwd);
}

/**
 * Imports `file` and returns the fleet that it exports by default. `file` and `envFiles` are
 * relative to `cwd`.
 */
export async function loadFleet(
  file: string,
  cwd: string,
  envFiles: readonly string[] = [],
): Promise<Outcome<FleetDefinition>> {
  if (!isFile(resolve(cwd, file))) {
    return refuse({
      kind: 'missing',
      what: `there is no file ${resolve(cwd, file)}`,
      next: 'skein init --fleet writes a starter',
    });
  }
  const applied = applyEnvFiles(envFiles, cwd);
  if (!applied.ok) return applied;
  envPaths = applied.value;
  let exported: Readonly<Record<string, unknown>>;
  try {
    exported = await importModule(file, cwd);
  } catch (error) {
    const details = [...userStackFrames(error), ...loader.configs.problems];
    return refuse({
      kind: 'usage',
      what: `${file} did not load: ${errorMessage(error)}`,
      details,
      next: adviceFor(error, file),
    });
  }
  // A compiler that targets CommonJS puts the default export under `default.default`.
  const found = [
    exported.default,
    (exported.default as typeof exported | null | undefined)?.default,
  ].find(isFleet);
  if (found !== undefined) return { ok: true, value: found };
  const named = Object.keys(exported).find((name) => isFleet(exported[name]));
  return refuse({
    kind: 'usage',
    what:
      'default' in exported
        ? `the default export of ${file} is ${describeValue(exported.default)}, not the result of fleet()`
        : `${file} has no default export`,

    next: `end the file with: export default ${named ?? "fleet({ name: 'app', agents: [...] })"}`,
  });
}

/**
 * The lines of a stack trace that are in the user's files, without the `?load=N` query that the
 * loader adds on a reload.
 */
function userStackFrames(error: unknown): string[] {
  const lines = error instanceof Error ? (error.stack ?? '').split('\n') : [];
  const own = lines.filter((line) =>
    [...loader.localFiles].some((path) => line.includes(`${path}:`) || line.includes(`${path}?`)),
  );
  return own.map((line) =>
    line
      .trim()
      .replace('file://', '')
      .replace(/\?load=\d+/, ''),
  );
}

/**
 * Suggests a fix for an error in loading: install a missing package, correct a tsconfig alias, or
 * correct the file.
 */
function adviceFor(error: unknown, file: string): string {
  if (error instanceof AliasError) return 'correct the import, or "paths" in that file';
  const missing = /^Cannot find (?:package|module) '([^'./][^']*)'/.exec(errorMessage(error))?.[1];
  if (missing === undefined) return `correct ${file}`;
  const [problem] = loader.configs.problems;
  // The package name at the start of the specifier. If it is not a valid name, as in `@/utils`, the
  // specifier must be an alias.
  const name = /^(?:@\w[\w.-]*\/)?\w[\w.-]*(?=\/|$)/.exec(missing)?.[0];
  if (name !== undefined) {
    return `npm install ${name}${problem === undefined ? '' : ', or correct the tsconfig if it is an alias'}`;
  }
  return problem === undefined
    ? 'add the alias to "paths" in tsconfig.json'
    : 'correct the tsconfig';
}
