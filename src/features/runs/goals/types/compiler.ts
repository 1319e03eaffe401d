/**
 * An incremental TypeScript compiler for one package and one set of options. Every checkout is
 * mapped to the same virtual directory, so switching to a checkout that differs in one file
 * recompiles only that file. It never writes files, and assumes that installed packages and other
 * files outside the checkout do not change.
 *
 * It uses the repository's own TypeScript if that is older than version 6 and has a language
 * service. Otherwise it uses the TypeScript that is bundled with Skein, imported here as `classic`.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, posix } from 'node:path';
import classic from 'typescript-classic';
import { codeOffset, ownerName } from './functions.ts';
import { typedEntryPoints, readManifest } from './packages.ts';

export type TypeScript = typeof classic;
export type Mode = 'strict' | 'own';

export interface PackageScope {
  /** Absolute path of the checkout. */
  readonly workspace: string;
  /** The package's directory in the checkout, or '' for the root. */
  readonly package: string;
  /**
   * `strict` forces `checkJs` and `strict` on the given files. `own` uses the package's
   * tsconfig.json as it is.
   */
  readonly mode: Mode;
  /** Hand-written sources, relative to the checkout. Only their diagnostics count. */
  readonly files: readonly string[];
}

/**
 * One compiler error. `key` is stable across unrelated edits, because it names the enclosing
 * function and has no line number.
 */
export interface CompilerError {
  readonly key: string;
  readonly path: string;
  readonly line: number;
  readonly column: number;
  readonly code: number;
  readonly message: string;
  /**
   * The number of code characters before the error, not counting comments, types and whitespace.
   * Adding annotations does not change it.
   */
  readonly at: number;
  /** Offset in the file's text. */
  readonly start: number;
}

export interface Diagnosis {
  readonly compiler: string;
  readonly items: readonly CompilerError[];
}

/** Type coverage: the number of identifiers, and how many of them have a type other than `any`. */
export interface Coverage {
  readonly identifiers: number;
  readonly typed: number;
}

/** The virtual directory that every checkout is mapped to. It does not exist on disk. */
const VIRTUAL_ROOT = '/.skein-checkout';

/** Chooses the TypeScript installation for a package. `says` describes it for reports. */
export function compilerFor(directory: string): { readonly ts: TypeScript; readonly says: string } {
  try {
    const own = createRequire(join(directory, 'package.json'));
    const { version } = own('typescript/package.json') as { version: string };
    if (Number(version.split('.')[0]) < 6) {
      const ts = own('typescript') as TypeScript;
      if (typeof ts.createLanguageService === 'function') {
        return { ts, says: `TypeScript ${version} of the repository` };
      }
    }
  } catch {
    // The repository has no TypeScript installed.
  }
  return { ts: classic, says: `TypeScript ${classic.version} that comes with Skein` };
}

interface VersionedText {
  readonly version: string;
  readonly text: string;
}

export class Compiler {
  readonly ts: TypeScript;
  readonly says: string;
  readonly #package: string;
  readonly #mode: Mode;
  #workspace = '';
  #options: classic.CompilerOptions = {};
  #roots: readonly string[] = [];
  #files: readonly string[] = [];
  /** In-memory file contents that override the checkout's, for trying out edits. */
  readonly #overlay = new Map<string, VersionedText>();
  #texts = new Map<string, VersionedText>();
  readonly #externalSnapshots = new Map<string, classic.IScriptSnapshot>();
  readonly #snapshots = new Map<string, { version: string; snapshot: classic.IScriptSnapshot }>();
  readonly #service: classic.LanguageService;

  constructor(scope: PackageScope) {
    const { ts, says } = compilerFor(join(scope.workspace, scope.package));
    this.ts = ts;
    this.says = says;
    this.#package = scope.package;
    this.#mode = scope.mode;
    this.open(scope);
    this.#service = ts.createLanguageService(
      this.#createServiceHost(),
      ts.createDocumentRegistry(),
    );
  }

  /**
   * Switches to another checkout of the same package. Sources are read again, but unchanged ones
   * are not recompiled.
   */
  open(scope: PackageScope): void {
    this.#overlay.clear();
    this.#texts = new Map();
    this.#workspace = realpathSync(scope.workspace);
    this.#files = scope.files;
    const parsed = this.#resolveConfiguration();
    this.#options = parsed.options;
    this.#roots = parsed.roots;
  }

  /** Overrides a file's text in memory. Pass null to return to the checkout's text. */
  override(path: string, text: string | null): void {
    if (text === null) this.#overlay.delete(this.virtualPath(path));
    else this.#overlay.set(this.virtualPath(path), { version: hash(text), text });
  }

  text(path: string): string {
    return this.#read(this.virtualPath(path))?.text ?? '';
  }

  get program(): classic.Program {
    const program = this.#service.getProgram();
    if (program === undefined) {
      throw new Error(
        `TypeScript could not create a program for ${this.#package || 'the repository'}`,
      );
    }
    return program;
  }

  get service(): classic.LanguageService {
    return this.#service;
  }

  get files(): readonly string[] {
    return this.#files;
  }

  source(path: string): classic.SourceFile | undefined {
    return this.program.getSourceFile(this.virtualPath(path));
  }

  virtualPath(path: string): string {
    return `${VIRTUAL_ROOT}/${path}`;
  }

  /**
   * Converts a virtual path to a path in the checkout. Returns null for installed packages and the
   * compiler's own library files.
   */
  checkoutPath(path: string): string | null {
    return path.startsWith(`${VIRTUAL_ROOT}/`) && !path.includes('/node_modules/')
      ? path.slice(VIRTUAL_ROOT.length + 1)
      : null;
  }

  /** Returns every error in the in-scope files, by file and position. */
  diagnose(): Diagnosis {
    const items: CompilerError[] = [];
    const { program } = this;
    for (const path of this.#files) {
      const source = program.getSourceFile(this.virtualPath(path));
      if (source === undefined) continue;
      const found = [
        ...program.getSyntacticDiagnostics(source),
        ...program.getSemanticDiagnostics(source),
      ];
      const occurrences = new Map<string, number>();
      found.sort((a, b) => (a.start ?? 0) - (b.start ?? 0) || a.code - b.code);
      for (const { start = 0, length = 0, code, messageText } of found) {
        const message = this.ts.flattenDiagnosticMessageText(messageText, '\n').split('\n')[0]!;
        const token = source.text.slice(start, start + length);
        const symbol = /^[\w$.#'"-]{1,60}$/.test(token)
          ? token
          : message.replace(/\s+/g, ' ').slice(0, 80);
        const owner = ownerName(this.ts, source, start);
        const stem = `${path} TS${code} ${symbol}${owner === '' ? '' : ` in ${owner}`}`;
        const nth = (occurrences.get(stem) ?? 0) + 1;
        occurrences.set(stem, nth);
        const { line, character } = source.getLineAndCharacterOfPosition(start);
        items.push({
          key: `${stem} #${nth}`,
          path,
          line: line + 1,
          column: character + 1,
          code,
          message,
          at: codeOffset(this.ts, source, start),
          start,
        });
      }
    }
    return { compiler: this.says, items };
  }

  /**
   * Counts the identifiers whose type is not `any`. The error count alone is not a good measure,
   * because adding `any` would reduce it too.
   */
  coverage(): Coverage {
    const { ts, program } = this;
    const checker = program.getTypeChecker();
    let identifiers = 0;
    let typed = 0;
    for (const path of this.#files) {
      const source = program.getSourceFile(this.virtualPath(path));
      if (source === undefined) continue;
      const visit = (node: classic.Node): void => {
        if (ts.isIdentifier(node)) {
          identifiers += 1;
          if ((checker.getTypeAtLocation(node).flags & ts.TypeFlags.Any) === 0) typed += 1;
        }
        ts.forEachChild(node, visit);
      };
      visit(source);
    }
    return { identifiers, typed };
  }

  /** Returns the compiler options and root files for the mode. */
  #resolveConfiguration(): { options: classic.CompilerOptions; roots: readonly string[] } {
    const { ts } = this;
    const scopeFiles = this.#files.map((path) => this.virtualPath(path));
    const directory = posix.join(VIRTUAL_ROOT, this.#package);
    const config = ['tsconfig.json', 'jsconfig.json']
      .map((name) => `${directory}/${name}`)
      .find((path) => this.#exists(path));

    const own =
      config === undefined
        ? null
        : ts.getParsedCommandLineOfConfigFile(
            config,
            {},
            {
              useCaseSensitiveFileNames: true,
              fileExists: (path) => this.#exists(path),
              readFile: (path) => this.#read(path)?.text,
              readDirectory: (...args) => this.#readDirectory(...args),
              getCurrentDirectory: () => directory,
              onUnRecoverableConfigFileDiagnostic: () => undefined,
            },
          );

    if (this.#mode === 'own') {
      return {
        options: { ...own?.options, noEmit: true, incremental: false, composite: false },
        roots: own?.fileNames ?? [],
      };
    }

    return {
      options: {
        target: ts.ScriptTarget.ES2023,
        module: ts.ModuleKind.NodeNext,
        moduleResolution: ts.ModuleResolutionKind.NodeNext,
        esModuleInterop: true,
        resolveJsonModule: true,
        ...(own === null || own === undefined ? {} : own.options),
        allowJs: true,
        checkJs: true,
        strict: true,
        noEmit: true,
        incremental: false,
        composite: false,
        skipLibCheck: true,
      },
      // Include the package's published declaration files, so that the code can be compared with
      // them. Their errors are not counted.
      roots: [
        ...scopeFiles,
        ...this.#declarationFiles().filter((path) => !scopeFiles.includes(path)),
      ],
    };
  }

  #declarationFiles(): string[] {
    const manifest = readManifest(this.#workspace, this.#package);
    const entries = typedEntryPoints(manifest, this.#package, (path) =>
      this.#exists(this.virtualPath(path)),
    );
    return entries.map(({ types }) => this.virtualPath(types));
  }

  #realPath(path: string): string {
    return path === VIRTUAL_ROOT || path.startsWith(`${VIRTUAL_ROOT}/`)
      ? this.#workspace + path.slice(VIRTUAL_ROOT.length)
      : path;
  }

  #exists(path: string): boolean {
    return (
      this.#overlay.has(path) ||
      statSync(this.#realPath(path), { throwIfNoEntry: false })?.isFile() === true
    );
  }

  #read(path: string): VersionedText | undefined {
    const cached = this.#overlay.get(path) ?? this.#texts.get(path);
    if (cached !== undefined) return cached;
    try {
      const text = readFileSync(this.#realPath(path), 'utf8');
      const known = { version: hash(text), text };
      if (this.checkoutPath(path) !== null) this.#texts.set(path, known);
      return known;
    } catch {
      return undefined;
    }
  }

  #readDirectory(
    root: string,
    extensions: readonly string[] = [],
    excludes: readonly string[] | undefined,
    includes: readonly string[],
    depth?: number,
  ): string[] {
    const real = this.#realPath(root);
    const found = this.ts.sys.readDirectory(real, extensions, excludes, includes, depth);
    return found.map((path) =>
      path.startsWith(this.#workspace) ? VIRTUAL_ROOT + path.slice(this.#workspace.length) : path,
    );
  }

  #createServiceHost(): classic.LanguageServiceHost {
    const { ts } = this;
    return {
      getCompilationSettings: () => this.#options,
      getScriptFileNames: () => [...this.#roots],
      // Files outside the checkout never change, so their version is constant.
      getScriptVersion: (path) =>
        this.checkoutPath(path) === null ? '1' : (this.#read(path)?.version ?? '0'),
      getScriptSnapshot: (path) => {
        if (this.checkoutPath(path) === null) {
          let snapshot = this.#externalSnapshots.get(path);
          const text = snapshot === undefined ? this.#read(path)?.text : undefined;
          if (text !== undefined) {
            this.#externalSnapshots.set(path, (snapshot = ts.ScriptSnapshot.fromString(text)));
          }
          return snapshot;
        }

        const known = this.#read(path);
        if (known === undefined) return undefined;
        const last = this.#snapshots.get(path);
        if (last?.version === known.version) return last.snapshot;
        const snapshot = ts.ScriptSnapshot.fromString(known.text);
        this.#snapshots.set(path, { version: known.version, snapshot });
        return snapshot;
      },
      getCurrentDirectory: () => posix.join(VIRTUAL_ROOT, this.#package),
      getDefaultLibFileName: (options) => ts.getDefaultLibFilePath(options),
      fileExists: (path) => this.#exists(path),
      readFile: (path) => this.#read(path)?.text,
      directoryExists: (path) =>
        statSync(this.#realPath(path), { throwIfNoEntry: false })?.isDirectory() === true,
      getDirectories: (path) => {
        try {
          return readdirSync(this.#realPath(path)).filter((name) =>
            existsSync(join(this.#realPath(path), name)),
          );
        } catch {
          return [];
        }
      },
      readDirectory: (path, extensions, excludes, includes, depth) =>
        this.#readDirectory(path, extensions, excludes, includes ?? [], depth),
      realpath: (path) => {
        try {
          const real = realpathSync(this.#realPath(path));
          return real.startsWith(`${this.#workspace}/`)
            ? VIRTUAL_ROOT + real.slice(this.#workspace.length)
            : real;
        } catch {
          return path;
        }
      },
      useCaseSensitiveFileNames: () => true,
    };
  }
}

const hash = (text: string): string =>
  createHash('sha256').update(text).digest('base64url').slice(0, 22);
