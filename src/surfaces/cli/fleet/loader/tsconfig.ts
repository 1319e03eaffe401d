/**
 * Reads the `compilerOptions` that apply to a file, following `extends`, without loading the
 * compiler.
 */
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import jsTokens from 'js-tokens';
import { readText } from '../../../shared/text-file.ts';
import { getField, isPlainObject, errorMessage } from '../../../../core/kernel/index.ts';

export interface TsConfig {
  readonly path: string;
  /** The merged `compilerOptions`, with `baseUrl` made absolute. */
  readonly options: Readonly<Record<string, unknown>>;
  /** The directory of the file that declares `paths`. */
  readonly pathsDirectory: string;
}

/**
 * Reads and caches the tsconfig files for one load of a fleet. An unreadable one is recorded in
 * `problems` and does not throw, because most files load without it.
 */
export class TsConfigs {
  readonly files = new Set<string>();
  readonly problems = new Set<string>();
  readonly #byDirectory = new Map<string, TsConfig | null>();

  /** The nearest `tsconfig.json` or `jsconfig.json` at or above a directory. */
  nearest(directory: string): TsConfig | null {
    let config = this.#byDirectory.get(directory);
    if (config !== undefined) return config;
    const path = ['tsconfig.json', 'jsconfig.json']
      .map((name) => join(directory, name))
      .find(isFile);
    if (path !== undefined) config = this.#read(path, [], directory);
    else config = dirname(directory) === directory ? null : this.nearest(dirname(directory));
    this.#byDirectory.set(directory, config);
    return config;
  }

  /**
   * Reads a tsconfig and merges it over those that it extends. `extending` lists the files that led
   * here, to detect a cycle. `projectDirectory` is the value of the `${configDir}` variable.
   */
  #read(path: string, extending: readonly string[], projectDirectory: string): TsConfig {
    this.files.add(path);
    const options: Record<string, unknown> = {};
    let pathsDirectory = dirname(path);
    try {
      const json = parseJsonWithComments(
        readText(path).replaceAll('${configDir}', JSON.stringify(projectDirectory).slice(1, -1)),
      );
      for (const name of [getField(json, 'extends') ?? []].flat()) {
        const file = typeof name === 'string' ? extendedFile(name, path) : undefined;
        if (file === undefined || extending.includes(file)) {
          this.problems.add(
            `${path} extends ${JSON.stringify(name)}, which ${file ? 'extends it in turn' : 'was not found'}`,
          );
          continue;
        }
        const base = this.#read(file, [...extending, path], projectDirectory);
        Object.assign(options, base.options);
        if ('paths' in base.options) pathsDirectory = base.pathsDirectory;
      }
      const own = getField(json, 'compilerOptions');
      if (isPlainObject(own)) {
        Object.assign(options, own);
        if (typeof own.baseUrl === 'string') {
          options.baseUrl = resolve(dirname(path), withSlashes(own.baseUrl));
        }
        if ('paths' in own) pathsDirectory = dirname(path);
      }
    } catch (error) {
      this.problems.add(`${path} cannot be read: ${errorMessage(error)}`);
    }
    return { path, options, pathsDirectory };
  }
}

/**
 * Returns the absolute paths to try for a bare specifier, in order, according to the options
 * `paths` and `baseUrl`. `isAlias` is true if a `paths` pattern matches that is an exact name or
 * has a prefix, unlike the catch-all `*`.
 */
export function mappedPaths(
  config: TsConfig,
  specifier: string,
): { readonly paths: string[]; readonly isAlias: boolean } {
  const { baseUrl, paths } = config.options;
  const base = typeof baseUrl === 'string' ? baseUrl : null;
  // As in TypeScript, an exact pattern wins, and otherwise the one with the longest prefix. `star`
  // is the text that `*` matched.
  const matches = Object.entries(isPlainObject(paths) ? paths : {}).flatMap(
    ([pattern, targets]) => {
      const [prefix = '', suffix] = pattern.split('*');
      if (suffix === undefined) {
        return pattern === specifier ? [{ rank: Number.MAX_SAFE_INTEGER, star: '', targets }] : [];
      }
      const rest = specifier.slice(prefix.length);
      const isMatch = specifier.startsWith(prefix) && rest.endsWith(suffix);
      return isMatch
        ? [{ rank: prefix.length, star: rest.slice(0, rest.length - suffix.length), targets }]
        : [];
    },
  );
  const [best] = matches.toSorted((a, b) => b.rank - a.rank);
  const aliased = [best?.targets]
    .flat()
    .filter((target) => typeof target === 'string')
    .map((target) =>
      resolve(base ?? config.pathsDirectory, withSlashes(target).split('*').join(best!.star)),
    );
  return {
    paths: base === null ? aliased : [...aliased, resolve(base, specifier)],
    isAlias: (best?.rank ?? 0) > 0,
  };
}

export function isFile(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false })?.isFile() === true;
  } catch {
    return false; // a directory in the path is really a file
  }
}

/** Finds the file that an `extends` entry names, either by path or as a package. */
function extendedFile(name: string, from: string): string | undefined {
  const inPlace = (path: string): string[] => [path, `${path}.json`, join(path, 'tsconfig.json')];
  const slashed = withSlashes(name);
  if (slashed.startsWith('.') || isAbsolute(slashed)) {
    return inPlace(resolve(dirname(from), slashed)).find(isFile);
  }
  const require = createRequire(from);
  try {
    const exported = require.resolve(name);
    if (exported.endsWith('.json')) return exported;
  } catch {
    // Most tsconfig packages have no entry point, so search their directories below.
  }
  const found = (require.resolve.paths(name) ?? [])
    .map((modules) => join(modules, name))
    .flatMap((path) => [...declaredConfig(path), ...inPlace(path)])
    .find(isFile);
  return found === undefined ? undefined : realpathSync(found);
}

/** The file named by the `tsconfig` field of a package's package.json, if any. */
function declaredConfig(packageDirectory: string): string[] {
  const manifest = join(packageDirectory, 'package.json');
  const name = isFile(manifest)
    ? getField(JSON.parse(readFileSync(manifest, 'utf8')), 'tsconfig')
    : undefined;
  return typeof name === 'string' ? [join(packageDirectory, name)] : [];
}

function withSlashes(path: string): string {
  return path.replaceAll('\\', '/');
}

/**
 * Parses JSON with comments and trailing commas. They become spaces, so that the position in a
 * parse error matches the file.
 */
function parseJsonWithComments(text: string): unknown {
  const parts: string[] = [];
  let last = -1;
  for (const { type, value } of jsTokens(text)) {
    const isSpace = /Comment|WhiteSpace|LineTerminator/.test(type);
    if ((value === '}' || value === ']') && parts[last] === ',') parts[last] = ' ';
    if (!isSpace) last = parts.length;
    parts.push(isSpace ? value.replaceAll(/[^\n]/g, ' ') : value);
  }
  return last < 0 ? {} : JSON.parse(parts.join(''));
}
