/**
 * Removes the types that a module imports or exports without the `type` keyword, as in
 * `import { SomeType } from './a'`. Node's type stripping keeps such names, and the import then
 * fails. They are overwritten with spaces, so every function keeps its source text and its
 * position.
 */
import type { Binding, ModuleText, Span } from './module-text.ts';

/** What an import resolves to. For a TypeScript module, `text` is its code without types. */
export type Target =
  | { readonly kind: 'missing' | 'other' }
  | { readonly kind: 'typescript'; readonly path: string; readonly text: ModuleText };

export type Inspect = (specifier: string, importer: string) => Target;

/**
 * Returns `code` without its imports and exports of types. `code` has already had its type
 * annotations stripped, and `text` is its token analysis. So an imported name that is missing from
 * `text.names` is either a type or unused.
 */
export function withoutTypeImports(
  code: string,
  text: ModuleText,
  path: string,
  inspect: Inspect,
): string {
  const { declarations, names } = text;
  // The bindings of `export { … }` lists that have no `from`.
  const localExports = declarations.flatMap(({ specifier, bindings }) =>
    specifier === null ? bindings : [],
  );
  const values = new Set(names);
  const removed: Span[] = [];
  for (const declaration of declarations) {
    const { kind, specifier, bindings } = declaration;
    if (specifier === null) continue;
    let inspected: Target | undefined;
    const target = (): Target => (inspected ??= inspect(specifier, path));
    const isType = ({ name }: Binding): boolean =>
      name !== '*' && !mayExport(target(), name, inspect, new Set());
    // A binding is needed if the code uses it, or if it is a value that this module exports again.
    const unneeded = bindings.filter((binding) => {
      if (kind === 'import' && names.has(binding.alias)) return false;
      const isExported =
        kind === 'export' || localExports.some(({ name }) => name === binding.alias);
      return !isExported || isType(binding);
    });
    if (kind === 'import') {
      for (const binding of bindings) if (!unneeded.includes(binding)) values.add(binding.alias);
    }
    if (unneeded.length === 0) continue;
    const allUnneeded = unneeded.length === bindings.length;
    // If no binding is needed, the whole declaration is removed, provided that the module is
    // missing or some binding is a type. If all are values, the declaration stays, so that the
    // module is still evaluated, as in Node.
    if (allUnneeded && (target().kind === 'missing' || bindings.some(isType))) {
      removed.push(declaration);
    }
    // Single bindings are removed if others are needed, or if the module is not a TypeScript ES
    // module. Only types and bindings in braces are removed.
    else if (!allUnneeded || target().kind === 'other') {
      removed.push(
        ...unneeded.filter(
          (one) => code.slice(declaration.start, one.start).includes('{') || isType(one),
        ),
      );
    }
  }
  // A name in a local export list that is not a value must be a type.
  removed.push(...localExports.filter(({ name }) => !values.has(name)));
  return removed.reduce(blank, code);
}

/**
 * Whether the module may export a value of this name, following re-exports. Returns false only if
 * it certainly does not.
 */
function mayExport(target: Target, name: string, inspect: Inspect, seen: Set<string>): boolean {
  if (target.kind !== 'typescript') return true;
  const { path, text } = target;
  // Guards against a cycle of re-exports.
  if (seen.has(`${name} ${path}`)) return false;
  seen.add(`${name} ${path}`);
  if (name === 'default' ? text.has('export', 'default') : text.names.has(name)) return true;
  const follow = (specifier: string, original: string): boolean =>
    original === '*' || mayExport(inspect(specifier, path), original, inspect, seen);
  const isValue = (local: string): boolean =>
    text.names.has(local) ||
    text.declarations.some(
      ({ kind, specifier, bindings }) =>
        kind === 'import' &&
        bindings.some((one) => one.alias === local && follow(specifier!, one.name)),
    );
  return text.declarations.some(
    ({ kind, specifier, bindings }) =>
      kind === 'export' &&
      bindings.some((one) => {
        if (one.alias === '*') return follow(specifier!, name);
        return (
          one.alias === name &&
          (specifier === null ? isValue(one.name) : follow(specifier, one.name))
        );
      }),
  );
}

function blank(code: string, { start, end }: Span): string {
  return (
    code.slice(0, start) + code.slice(start, end).replaceAll(/[^\r\n]/g, ' ') + code.slice(end)
  );
}
