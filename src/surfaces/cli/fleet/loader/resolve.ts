/**
 * Resolves imports as TypeScript projects write them: by a tsconfig alias, without an extension, by
 * directory, or as `.js` for a `.ts` file.
 */
import { isBuiltin, type ResolveFnOutput } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readText } from '../../../shared/text-file.ts';
import { getField } from '../../../../core/kernel/index.ts';
import { isInstalled } from './sources.ts';
import { isFile, mappedPaths, type TsConfig } from './tsconfig.ts';

const EXTENSIONS = ['.ts', '.js', '.tsx', '.jsx', '.json'];

/** Node's own resolution, for one importer. */
export interface NodeResolver {
  specifier(specifier: string): ResolveFnOutput;
  file(path: string): ResolveFnOutput;
}

/** Thrown if an import matches a tsconfig alias, but none of the alias's targets exists. */
export class AliasError extends Error {
  readonly code = 'MODULE_NOT_FOUND'; // the code that callers of an optional `require` check for
}

/**
 * Tries three things in order: a file of the user's that the tsconfig maps the specifier to, Node's
 * own resolution, and other spellings of the path that Node looked for.
 */
export function resolveImport(
  specifier: string,
  importer: string,
  config: TsConfig | null,
  node: NodeResolver,
): ResolveFnOutput {
  const isBare = !/^(?:\.\.?(?:\/|$)|\/|file:|data:)/.test(specifier) && !isBuiltin(specifier);
  const { paths = [], isAlias = false } =
    isBare && config !== null ? mappedPaths(config, specifier) : {};
  const mapped = paths.map(sourceFile).find((path) => path !== undefined);
  // A mapping into node_modules, such as `"*": ["node_modules/*"]`, is left to Node first, so that
  // it does not bypass the `exports` of a package.
  if (mapped !== undefined && !isInstalled(mapped)) return node.file(mapped);
  let failure: unknown;
  let wantedPath: string;
  try {
    return node.specifier(specifier);
  } catch (error) {
    failure = error;
    wantedPath = isBare
      ? filePathFromUrl(getField(error, 'url'))
      : specifier.startsWith('.')
        ? join(importer, '..', specifier)
        : specifier;
    if (/(?:^|\/)\.{0,2}$/.test(specifier)) wantedPath += '/';
  }
  const found = mapped ?? (wantedPath.startsWith('/') ? sourceFile(wantedPath) : undefined);
  if (found !== undefined) return node.file(found);
  if (!isAlias) throw failure;
  throw new AliasError(
    `${importer} imports '${specifier}', which ${config!.path} maps to ${paths.join(' or ')}: there is no such file`,
  );
}

/** Converts a `file:` URL to a path. Returns an empty string for anything else. */
export function filePathFromUrl(url: unknown): string {
  const text = url instanceof URL ? url.href : url;
  return typeof text === 'string' && text.startsWith('file:') ? fileURLToPath(text) : '';
}

/**
 * Finds the file that a path refers to, by trying TypeScript's extensions, and then a directory's
 * `main` or `index`.
 */
function sourceFile(path: string): string | undefined {
  const spellings = (one: string): string[] => [
    one,
    one.replace(/\.([cm]?)js$/, '.$1ts'),
    one.replace(/\.jsx?$/, '.tsx'),
    ...EXTENSIONS.map((extension) => one + extension),
  ];
  const isSource = (one: string): boolean => !/\.d\.[cm]?ts$/.test(one) && isFile(one);
  const inDirectory = (): string | undefined => {
    const manifest = join(path, 'package.json');
    const main = isFile(manifest) ? getField(JSON.parse(readText(manifest)), 'main') : undefined;
    return [...(typeof main === 'string' ? [main] : []), 'index']
      .flatMap((name) => spellings(join(path, name)))
      .find(isSource);
  };
  return spellings(path).find(isSource) ?? inDirectory();
}
