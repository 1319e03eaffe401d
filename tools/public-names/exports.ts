/**
 * The package's entry points, with an `export` line for each name that TypeScript sees, and a
 * `value` line for each at run time.
 */
import { readFileSync } from 'node:fs';
import { dirname, posix, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isModuleNamespaceObject } from 'node:util/types';
import ts from 'typescript-classic';

interface Manifest {
  readonly exports: Readonly<
    Record<string, string | { readonly 'skein-source': string; readonly types?: string }>
  >;
}

export async function exportedNames(): Promise<string[]> {
  const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest;
  const lines: string[] = [];
  const libraries = new Map<string, string>();
  for (const [subpath, target] of Object.entries(manifest.exports)) {
    const entry = posix.join('skein', subpath);
    lines.push(`entry ${entry}`);
    // The entry point without types is the program, which an import would run.
    if (typeof target !== 'string' && target.types !== undefined) {
      libraries.set(entry, resolve(target['skein-source']));
    }
  }

  const options = { module: ts.ModuleKind.NodeNext, noResolve: true, noLib: true, types: [] };
  const program = ts.createProgram(withReexportedFiles(libraries.values()), options);
  const checker = program.getTypeChecker();
  for (const [entry, file] of libraries) {
    const declared = declaredNames(
      checker,
      checker.getSymbolAtLocation(program.getSourceFile(file)!)!,
    );
    const values = valueNames((await import(pathToFileURL(file).href)) as object);
    lines.push(
      ...declared.map((name) => `export ${entry} ${name}`),
      ...values.map((name) => `value ${entry} ${name}`),
    );
  }
  return lines;
}

/**
 * Only `export *` and the namespaces in index files add names, so the compiler need not parse the
 * rest of the source.
 */
function withReexportedFiles(entryFiles: Iterable<string>): string[] {
  const files = new Set(entryFiles);
  for (const file of files) {
    for (const [, star, target] of readFileSync(file, 'utf8').matchAll(
      /(\*(?: as \w+)?)? from '(\.[^']+)'/g,
    )) {
      if (star !== undefined || target!.endsWith('/index.ts')) {
        files.add(resolve(dirname(file), target!));
      }
    }
  }
  return [...files];
}

function declaredNames(checker: ts.TypeChecker, module: ts.Symbol): string[] {
  return checker.getExportsOfModule(module).flatMap((symbol) => {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const members = target.flags & ts.SymbolFlags.Module ? declaredNames(checker, target) : [];
    return [symbol.name, ...members.map((member) => `${symbol.name}.${member}`)];
  });
}

function valueNames(module: object): string[] {
  return Object.entries(module).flatMap(([name, value]) => {
    const members = isModuleNamespaceObject(value) ? valueNames(value as object) : [];
    return [`${name} ${typeof value}`, ...members.map((member) => `${name}.${member}`)];
  });
}
