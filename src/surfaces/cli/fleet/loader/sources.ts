/**
 * Decides how each source file of a user's fleet is loaded. A file that Node can run is left to
 * Node, and any other is changed as little as possible.
 */
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { dirname, extname, join } from 'node:path';
import { readText } from '../../../shared/text-file.ts';
import { getField } from '../../../../core/kernel/index.ts';
import { compile } from './compile.ts';
import { commonJsGlobals } from './inline-modules.ts';
import { ModuleText } from './module-text.ts';
import { isFile, type TsConfigs } from './tsconfig.ts';
import { type Inspect, withoutTypeImports } from './type-imports.ts';

export const SCRIPT = /\.(?:[cm]?[jt]s|[jt]sx)$/;
export const TYPESCRIPT = /\.(?:[cm]?ts|tsx)$/;
export const ESM_SYNTAX = /^\s*(?:import\s*[\w{*'"]|export\s)/m;

const COMMONJS_GLOBALS = ['require', '__dirname', '__filename'];

export interface Source {
  readonly format: 'module' | 'commonjs';
  /** The JavaScript to run. */
  readonly code: string;
  /** The code's tokens, imports and exports. */
  readonly text: ModuleText;
  /** True if Node would produce the same code from the file, so that no load hook is needed. */
  readonly isNative: boolean;
}

/** Reads and caches the source files for one load of a fleet. */
export class Sources {
  readonly #configs: TsConfigs;
  readonly #compilerOptionsFor: (path: string) => Readonly<Record<string, unknown>>;
  readonly #plain = new Map<string, Source>();
  readonly #warned = new Set<string>();

  constructor(
    configs: TsConfigs,
    compilerOptionsFor: (path: string) => Readonly<Record<string, unknown>>,
  ) {
    this.#configs = configs;
    this.#compilerOptionsFor = compilerOptionsFor;
  }

  /** The file without its types, and with its imports as written. */
  plain(path: string): Source {
    const source = this.#plain.get(path) ?? this.#read(path);
    this.#plain.set(path, source);
    return source;
  }

  /**
   * The code to run. In an ES module, type-only imports are removed, and any CommonJS globals that
   * it uses are supplied by an added import. `inspect` looks into an imported module, to tell its
   * types from its values.
   */
  runnable(path: string, inspect: Inspect): Source {
    const plain = this.plain(path);
    if (plain.format === 'commonjs') return plain;
    let { code } = plain;
    if (TYPESCRIPT.test(path)) code = withoutTypeImports(code, plain.text, path, inspect);
    const neededGlobals = COMMONJS_GLOBALS.filter((name) => plain.text.assumes(name));
    // Imports are hoisted, so appending this one keeps the line numbers.
    if (neededGlobals.length > 0) {
      code += `\nimport { ${neededGlobals.join(', ')} } from "${commonJsGlobals(path)}";`;
    }
    return { ...plain, code, isNative: plain.isNative && code === plain.code };
  }

  asCommonJs(path: string): Source {
    return this.#compiled(path, readFileSync(path, 'utf8'), 'commonjs');
  }

  #read(path: string): Source {
    const original = readFileSync(path, 'utf8');
    // Null if stripping types is not enough, as for JSX or enums, so that the file must be
    // compiled.
    const stripped = path.endsWith('x')
      ? null
      : TYPESCRIPT.test(path)
        ? withoutTypes(original)
        : original;
    const text = new ModuleText(stripped ?? original);
    const format = detectFormat(path, original, text);
    const hasImports =
      text.declarations.length > 0 ||
      text.names.has('export') ||
      /^\s*import\s*['"]/m.test(stripped ?? '');
    if (stripped === null || text.hasProposedSyntax || (format === 'commonjs' && hasImports)) {
      return this.#compiled(path, original, format);
    }
    // Two kinds of TypeScript file need Skein's load hook:
    // - Files below node_modules, because Node strips no types there.
    // - CommonJS files that call `require`. If Node 22 strips such a file itself, those calls
    //   bypass the resolve hook.
    const needsHook = isInstalled(path) || (format === 'commonjs' && text.names.has('require'));
    return { format, code: stripped, text, isNative: !(TYPESCRIPT.test(path) && needsHook) };
  }

  #compiled(path: string, original: string, format: Source['format']): Source {
    const code = compile(original, path, format, this.#compilerOptionsFor(path));
    for (const problem of this.#configs.problems) {
      if (!this.#warned.has(problem)) {
        process.emitWarning(`${problem}; its compiler options do not apply`, 'SkeinWarning');
      }
      this.#warned.add(problem);
    }
    return { format, code, text: new ModuleText(code), isNative: false };
  }
}

export function isInstalled(path: string): boolean {
  return path.includes('/node_modules/');
}

function withoutTypes(original: string): string | null {
  try {
    return stripTypeScriptTypes(original);
  } catch {
    // The caller then uses the compiler, which translates the file or reports its syntax error.
    return null;
  }
}

/**
 * Chooses the module format. ES module syntax wins over a `package.json` that declares CommonJS,
 * because `npm init` writes that declaration by default, and Node would then reject the file's
 * imports.
 */
function detectFormat(path: string, original: string, text: ModuleText): Source['format'] {
  const extension = extname(path);
  if (/^\.[cm]/.test(extension)) return extension.startsWith('.m') ? 'module' : 'commonjs';
  if (text.has('export', '=')) return 'commonjs';
  if (declaresModules(dirname(path))) return 'module';
  const hasExports =
    text.names.has('export') || text.declarations.some(({ kind }) => kind === 'export');
  const assignsExports = text.has('module', '.', 'exports')
    ? text.assumes('module')
    : text.assumes('exports');
  if (!hasExports && assignsExports) return 'commonjs';
  const isModule =
    hasExports ||
    text.declarations.length > 0 ||
    text.has('import', '.', 'meta') ||
    ESM_SYNTAX.test(original);
  return isModule ? 'module' : 'commonjs';
}

function declaresModules(directory: string): boolean {
  const manifest = join(directory, 'package.json');
  if (isFile(manifest)) return getField(JSON.parse(readText(manifest)), 'type') === 'module';
  return dirname(directory) !== directory && declaresModules(dirname(directory));
}
