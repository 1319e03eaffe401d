/**
 * Generates small modules, as `data:` URLs, that give an ES module the conveniences of CommonJS:
 * `require`, JSON imports and named exports.
 */
import { dirname } from 'node:path';
import { readText } from '../../../shared/text-file.ts';
import { isPlainObject, errorMessage } from '../../../../core/kernel/index.ts';

const quoted = (text: string): string => JSON.stringify(text);

/** A module that exports `require`, `__dirname` and `__filename` for the given file. */
export function commonJsGlobals(path: string): string {
  return inline(`import { createRequire } from 'node:module';
export const __filename = ${quoted(path)}, __dirname = ${quoted(dirname(path))}, require = createRequire(__filename);`);
}

/**
 * A module for a JSON file, with its fields as named exports. `load` is the number of the reload,
 * and becomes part of the URL. So importers share one value until the next reload.
 */
export function jsonModule(path: string, load: number): string {
  const text = readText(path);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new SyntaxError(`${path}: ${errorMessage(error)}`, { cause: error });
  }
  const names = isPlainObject(value)
    ? Object.keys(value).filter((name) => /^(?!default$)[A-Za-z_$][\w$]*$/.test(name))
    : [];
  return inline(`// ${load} ${quoted(path)}
const value = JSON.parse(${quoted(text)});
export default value;
${exportFields(names)}`);
}

/** A wrapper for a CommonJS module that exposes fields of its `module.exports` as named exports. */
export function withNamedExports(url: string, specifier: string, names: readonly string[]): string {
  return inline(`import value from ${quoted(url)};
export * from ${quoted(url)};
export default value;
for (const name of ${JSON.stringify(names)})
  if (!(name in Object(value))) throw new SyntaxError(${quoted(`'${specifier}' has no export named `)} + name);
${exportFields(names)}`);
}

function exportFields(names: readonly string[]): string {
  return names
    .map(
      (name, i) =>
        `const field${i} = value[${quoted(name)}]; export { field${i} as ${quoted(name)} };`,
    )
    .join('\n');
}

function inline(code: string): string {
  return `data:text/javascript,${encodeURIComponent(code)}`;
}
