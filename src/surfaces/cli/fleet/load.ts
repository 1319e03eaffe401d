/** Imports a user's fleet file. Loading it again picks up changes to it and to the local files that it imports. */
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire, registerHooks, type ResolveFnOutput, type ResolveHookSync } from 'node:module';
import { extname, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { isFleet } from '../../../features/fleet/brand.ts';
import type { FleetDefinition } from '../../../features/fleet/index.ts';
import { describeValue, messageOf } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';

const MANIFEST = new URL('../../../../package.json', import.meta.url);
const DEFAULT_FILES = ['fleet.ts', 'fleet.mts', 'fleet.js', 'fleet.mjs'];
const ESM_SYNTAX = /^\s*(?:import\s*[\w{*'"]|export\s)/m;
const MODULE_FORMATS: Readonly<Record<string, string>> = { '.ts': 'module-typescript', '.js': 'module' };

const localFiles = new Set<string>();
let loads = 0;

/** The fleet files and the local files that they have imported so far. */
export function loadedFiles(): readonly string[] {
  return [...localFiles];
}

export function defaultFleetFile(cwd: string): string {
  return DEFAULT_FILES.find((name) => isFile(resolve(cwd, name))) ?? DEFAULT_FILES[0]!;
}

/** The default export of `file`, which is relative to `cwd`. */
export async function loadFleet(file: string, cwd: string): Promise<Outcome<FleetDefinition>> {
  if (!isFile(resolve(cwd, file)))
    return refuse('missing', `there is no file ${resolve(cwd, file)}`, [], 'skein init --fleet writes a starter');
  const path = realpathSync(resolve(cwd, file));
  if (loads === 0) registerHooks({ resolve: resolveImport });
  loads += 1;
  const { cache } = createRequire(import.meta.url);
  for (const local of localFiles) delete cache[local];
  localFiles.add(path);
  let exported: Readonly<Record<string, unknown>>;
  try {
    exported = (await import(pathToFileURL(path).href)) as typeof exported;
  } catch (error) {
    return refuse('usage', `${file} did not load: ${messageOf(error)}`, locationsOf(error), adviceFor(error, file));
  }
  // A compiler that targets CommonJS wraps the default export once more.
  const found = [exported.default, (exported.default as typeof exported | null | undefined)?.default].find(isFleet);
  if (found !== undefined) return { ok: true, value: found };
  const named = Object.keys(exported).find((name) => isFleet(exported[name]));
  return refuse(
    'usage',
    'default' in exported
      ? `the default export of ${file} is ${describeValue(exported.default)}, not the result of fleet()`
      : `${file} has no default export`,
    [],
    `end the file with: export default ${named ?? "fleet({ name: 'app', agents: [...] })"}`,
  );
}

const resolveImport: ResolveHookSync = (specifier, context, next) => {
  if (specifier === 'skein' || specifier.startsWith('skein/'))
    try {
      return next(specifier, context);
    } catch {
      // The project has no copy of its own, as with a global install.
      return { url: ownEntryPoint(specifier), shortCircuit: true };
    }
  const isRelative = /^(?:\.\.?\/|#)/.test(specifier);
  if (!localFiles.has(pathOf(isRelative ? context.parentURL : specifier))) return next(specifier, context);
  const resolved = firstResolved(specifier, (candidate) => next(candidate, context));
  const path = pathOf(resolved.url);
  if (path === '') return resolved;
  localFiles.add(path);
  if (!context.conditions.includes('import')) return resolved;
  // `npm init` declares CommonJS, under which Node would refuse the file's imports.
  const format =
    extname(path) in MODULE_FORMATS && ESM_SYNTAX.test(readFileSync(path, 'utf8'))
      ? MODULE_FORMATS[extname(path)]
      : resolved.format;
  return { ...resolved, format, url: loads === 1 ? resolved.url : `${pathToFileURL(path).href}?load=${loads}` };
};

/** The URL of an entry point of the running copy of Skein. */
function ownEntryPoint(specifier: string): string {
  const { exports } = JSON.parse(readFileSync(MANIFEST, 'utf8')) as {
    readonly exports: Readonly<Record<string, Readonly<Record<string, string>>>>;
  };
  const path = exports[specifier.replace('skein', '.')]?.[import.meta.url.endsWith('.ts') ? 'skein-source' : 'default'];
  if (path === undefined) throw new Error(`Skein has no entry point '${specifier}': import from 'skein' instead`);
  return new URL(path, MANIFEST).href;
}

/** Also accepts the spellings that TypeScript projects use for `./a.ts`: `./a.js` and `./a`. */
function firstResolved(specifier: string, next: (candidate: string) => ResolveFnOutput): ResolveFnOutput {
  try {
    return next(specifier);
  } catch (error) {
    for (const candidate of [
      specifier.replace(/\.(m?)js$/, '.$1ts'),
      `${specifier}.ts`,
      `${specifier}.js`,
      `${specifier}/index.ts`,
    ])
      try {
        return next(candidate);
      } catch {
        continue;
      }
    throw error;
  }
}

/** The lines of a stack trace that are in the user's files. */
function locationsOf(error: unknown): string[] {
  const lines = error instanceof Error ? (error.stack ?? '').split('\n') : [];
  const own = lines.filter((line) => [...localFiles].some((path) => line.includes(`${path}:`) || line.includes(`${path}?`)));
  return own.map((line) =>
    line
      .trim()
      .replace('file://', '')
      .replace(/\?load=\d+/, ''),
  );
}

function adviceFor(error: unknown, file: string): string {
  const message = messageOf(error);
  const missing = /^Cannot find package '([^']+)'/.exec(message)?.[1];
  if (missing !== undefined) return `npm install ${missing}`;
  const { code } = (error ?? {}) as { readonly code?: string };
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
    return 'Node only strips types: rewrite that syntax, or pass the compiled file';
  if (code === 'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING') return `copy ${file} out of node_modules`;
  return `correct ${file}`;
}

function pathOf(url: string | undefined): string {
  return url?.startsWith('file:') === true ? fileURLToPath(url) : '';
}

function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true;
}
