/**
 * The Node module hooks that load a fleet file and its imports as a TypeScript project would, for
 * example with tsconfig aliases and without file extensions. A file is *installed* if it is below
 * node_modules.
 *
 * The hooks also track the user's own files (`localFiles`), so that a reload evaluates those again.
 * Node cannot unload an ES module, so each reload imports them under a new URL, with the query
 * `?load=N`.
 */
import { readFileSync } from 'node:fs';
import {
  createRequire,
  type LoadHookSync,
  registerHooks,
  type ResolveFnOutput,
  type ResolveHookSync,
} from 'node:module';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';
import { jsonModule, withNamedExports } from './inline-modules.ts';
import { type NodeResolver, filePathFromUrl, resolveImport } from './resolve.ts';
import { ESM_SYNTAX, isInstalled, SCRIPT, type Source, Sources, TYPESCRIPT } from './sources.ts';
import { type TsConfig, TsConfigs } from './tsconfig.ts';
import type { Inspect } from './type-imports.ts';

const MANIFEST = new URL('../../../../../package.json', import.meta.url);
const OWN_CODE = new URL('../../../../', import.meta.url).href;
const OWN_SPECIFIER = /^skein(?:\/|$)/;
/**
 * Stands in for `server-only`, which throws outside a React server build, and which Next.js does
 * not require to be installed. It is imported only for that effect, so any module without effects
 * will do, and a built-in one suits both `import` and `require`.
 */
const SERVER_ONLY = 'node:os';
/**
 * Code that makes a CommonJS module load its own file again through Node's regular `require`. See
 * `#load`.
 */
const REQUIRE_SELF =
  'delete module.constructor._cache[__filename]; module.exports = module.require(__filename);';

type Resolve = (specifier: string, importer: string) => ResolveFnOutput;

export class ProjectLoader {
  /** The fleet files, and what they have imported from the project and from linked packages. */
  readonly localFiles = new Set<string>();
  /** The transformed source of each file that Node cannot load as it is, by path. */
  readonly #transformed = new Map<string, Source>();
  #configs = new TsConfigs();
  #sources = this.#newSources();
  #cwd = '';
  #loadCount = 0;
  #hasLoadHook = false;

  get configs(): TsConfigs {
    return this.#configs;
  }

  /**
   * Imports a fleet file, evaluating the user's files anew. `path` must be a real path, without
   * symbolic links.
   */
  import(path: string, cwd: string): Promise<Readonly<Record<string, unknown>>> {
    if (this.#loadCount === 0) registerHooks({ resolve: this.#resolve });
    this.#loadCount += 1;
    this.#cwd = cwd;
    this.#configs = new TsConfigs();
    this.#sources = this.#newSources();
    const { cache } = createRequire(import.meta.url);
    for (const local of this.localFiles) delete cache[local];
    this.localFiles.add(path);
    return import(pathToFileURL(path).href);
  }

  /**
   * The resolve hook. It resolves an import as TypeScript would, tracks the user's files, and
   * prepares the source of those that need a transform.
   */
  readonly #resolve: ResolveHookSync = (specifier, context, next) => {
    if (specifier === 'server-only') return { url: SERVER_ONLY, shortCircuit: true };
    if (OWN_SPECIFIER.test(specifier)) {
      try {
        return next(specifier, context);
      } catch {
        // The project has no copy of Skein, as with a global install, so use the running one.
        return { url: ownEntryPoint(specifier), shortCircuit: true };
      }
    }
    const original = { ...context }; // copied, because `next` merges its argument into `context`
    const importer = filePathFromUrl(context.parentURL);
    // True for `import`, and false for `require`.
    const isImport = [...context.conditions].includes('import');
    const isFromProject =
      this.localFiles.has(importer) ||
      this.localFiles.has(filePathFromUrl(specifier)) ||
      this.#transformed.has(importer);
    // Only two kinds of request are handled: those from the user's project, and ES imports inside
    // installed packages.
    if (!isFromProject && !(isImport && isInstalled(importer))) return next(specifier, context);

    const resolve: Resolve = (wanted, from) => {
      const resolveWithNode = (one: string): ResolveFnOutput =>
        next(
          one,
          from === importer ? original : { ...original, parentURL: pathToFileURL(from).href },
        );
      const node: NodeResolver = {
        specifier: resolveWithNode,
        file: (path) => resolveWithNode(isImport ? pathToFileURL(path).href : path),
      };
      return resolveImport(wanted, from, isFromProject ? this.#tsConfigFor(from) : null, node);
    };
    const resolved = resolve(specifier, importer);
    const path = filePathFromUrl(resolved.url);
    if (path === '' || !(isFromProject || TYPESCRIPT.test(path))) return resolved;
    // The running copy of Skein is not the user's code, even if it is imported by path. A reload
    // must not evaluate it again.
    if (resolved.url.startsWith(OWN_CODE) && !this.localFiles.has(path)) return resolved;
    // Track the user's files. These include linked packages, whose real path is outside
    // node_modules. Native addons are excluded, because they can be loaded only once.
    const isRelativeToLocal =
      /^(?:\.|#|file:)/.test(specifier) && (importer === '' || this.localFiles.has(importer));
    if ((isRelativeToLocal || !isInstalled(path)) && isFromProject && !path.endsWith('.node')) {
      this.localFiles.add(path);
    }
    const isLocal = this.localFiles.has(path);
    const url =
      isImport && isLocal && this.#loadCount > 1
        ? `${pathToFileURL(path).href}?load=${this.#loadCount}`
        : resolved.url;
    // TypeScript allows a JSON import without `with { type: 'json' }`, but Node does not, so a
    // generated module stands in for it.
    if (isImport && path.endsWith('.json') && original.importAttributes?.type === undefined) {
      return { url: jsonModule(path, this.#loadCount) };
    }

    let { format } = resolved;
    if (SCRIPT.test(path) && (isLocal || /\.(?:[cm]?ts|[jt]sx)$/.test(path))) {
      const source = this.#prepare(path, isImport, resolve);
      if (!source.isNative) {
        format = source.format;
      } else if (source.format === 'module') {
        format = TYPESCRIPT.test(path) ? 'module-typescript' : 'module';
      }
    }
    const names =
      isImport && isFromProject ? this.#undetectedExports(specifier, importer, path, format) : [];
    // If Node may miss some export names, the import goes through a generated module that exports
    // them explicitly.
    return names.length === 0
      ? { ...resolved, format, url }
      : { url: withNamedExports(url, specifier, names) };
  };

  /** The load hook. It supplies the transformed source that the resolve hook has stored. */
  readonly #load: LoadHookSync = (url, context, next) => {
    const source = this.#transformed.get(filePathFromUrl(url));
    const loaded =
      source === undefined
        ? next(url, context)
        : { format: source.format, source: source.code, shortCircuit: true };
    if (
      loaded.format !== 'commonjs' ||
      loaded.source == null ||
      ![...context.conditions].includes('import')
    ) {
      return loaded;
    }
    // While a load hook is registered, Node 22 gives an imported CommonJS module a `require` that
    // has no hooks and no `cache`. To avoid that, the module's code is replaced by `REQUIRE_SELF`,
    // which makes the regular CommonJS loader run the file. The original source is still appended,
    // so that Node can scan it for export names.
    const text =
      typeof loaded.source === 'string' ? loaded.source : new TextDecoder().decode(loaded.source);
    const copy = text.replace(/^#!/, '//');
    // The appended source must not run:
    // - JavaScript follows a `return`. Wrapping it would hide re-exports, which Node's scan finds
    //   only at the top level.
    // - TypeScript is wrapped in a function that is never called, because type stripping rejects a
    //   top-level `return`.
    return {
      ...loaded,
      source:
        REQUIRE_SELF +
        (TYPESCRIPT.test(filePathFromUrl(url)) ? `(function () {${copy}\n});` : `return;${copy}`),
    };
  };

  /**
   * Returns the code to run for a file. If Node cannot load the file as it is (`isNative` is
   * false), stores that code for the load hook.
   */
  #prepare(path: string, isImport: boolean, resolve: Resolve): Source {
    // Looks into an imported module, so that imports which name only types can be removed.
    const inspect: Inspect = (specifier, importer) => {
      let target: string;
      try {
        target = OWN_SPECIFIER.test(specifier)
          ? ''
          : filePathFromUrl(resolve(specifier, importer).url);
      } catch {
        return { kind: 'missing' };
      }
      if (!TYPESCRIPT.test(target)) return { kind: 'other' };
      // Watch this file too, since an edit may turn one of its types into a value.
      if (!isInstalled(target)) this.localFiles.add(target);
      const { format, text } = this.#sources.plain(target);
      return format === 'module' ? { kind: 'typescript', path: target, text } : { kind: 'other' };
    };
    let source = this.#sources.runnable(path, inspect);
    // On a reload, `require` would return the cached ES module, because it ignores the `?load=N`
    // query. So the file is compiled to CommonJS, unless it uses `import.meta`.
    const isStale =
      !isImport &&
      this.#loadCount > 1 &&
      source.format === 'module' &&
      !source.text.has('import', '.', 'meta');
    if (isStale) source = this.#sources.asCommonJs(path);
    if (source.isNative) this.#transformed.delete(path);
    else this.#transformed.set(path, source);
    // Any load hook changes how Node loads CommonJS, so it is registered only once a file needs it.
    if (!source.isNative && !this.#hasLoadHook) {
      this.#hasLoadHook = true;
      registerHooks({ load: this.#load });
    }
    return source;
  }

  /**
   * The names that the importer takes from a CommonJS module, and that Node's static export
   * detection may miss.
   */
  #undetectedExports(
    specifier: string,
    importer: string,
    path: string,
    format: ResolveFnOutput['format'],
  ): string[] {
    if (
      !SCRIPT.test(importer) ||
      !this.localFiles.has(importer) ||
      !SCRIPT.test(path) ||
      format?.startsWith('module')
    ) {
      return [];
    }
    const { text } = this.#sources.plain(importer);
    const names = text.declarations
      .filter((declaration) => declaration.specifier === specifier)
      .flatMap(({ kind, bindings }) =>
        bindings.filter(({ alias }) => kind === 'export' || text.names.has(alias)),
      )
      .flatMap(({ name }) => (name === 'default' || name === '*' ? [] : [name]));
    if (names.length === 0) return [];
    const code = this.#transformed.get(path)?.code ?? readFileSync(path, 'utf8');
    if (format == null && ESM_SYNTAX.test(code)) return [];
    return [...new Set(names)].filter((name) => !code.includes(`exports.${name} =`));
  }

  #tsConfigFor(path: string): TsConfig | null {
    if (path === '' || (isInstalled(path) && !this.localFiles.has(path))) return null;
    return this.#configs.nearest(dirname(path)) ?? this.#configs.nearest(this.#cwd);
  }

  #newSources(): Sources {
    return new Sources(this.#configs, (path) => this.#tsConfigFor(path)?.options ?? {});
  }
}

/** The URL of an entry point of the running copy of Skein. */
function ownEntryPoint(specifier: string): string {
  const { exports } = JSON.parse(readFileSync(MANIFEST, 'utf8')) as {
    readonly exports: Readonly<Record<string, Readonly<Record<string, string>>>>;
  };
  // When Skein itself runs from TypeScript source, its entry points are under the export condition
  // `skein-source`.
  const path =
    exports[specifier.replace('skein', '.')]?.[
      import.meta.url.endsWith('.ts') ? 'skein-source' : 'default'
    ];
  if (path === undefined) {
    throw new Error(`Skein has no entry point '${specifier}': import from 'skein' instead`);
  }
  return new URL(path, MANIFEST).href;
}
