/**
 * Reads the arguments of a tool call, which small models and their servers' parsers often give the
 * wrong JSON type.
 */
import type { Static, TObject } from 'typebox';
import { Check, Errors } from 'typebox/value';
import { parseJson } from '../../../../../core/kernel/parse-json.ts';
import { ToolError } from './files.ts';

/** Throws an error that names the valid arguments. */
export function parseArguments<T extends TObject>(schema: T, given: unknown): Static<T> {
  const required: readonly string[] = schema.required ?? [];
  const types = new Map(
    Object.entries(schema.properties).map(([name, property]) => [
      name,
      String(Reflect.get(property, 'type')),
    ]),
  );
  const object = typeof given === 'string' ? parseJson(given, given) : given;
  const entries = Object.entries(typeof object === 'object' ? (object ?? {}) : {})
    .filter(([name, value]) => required.includes(name) || (value !== null && value !== ''))
    .map(([name, value]) => [name, coerce(value, types.get(name))] as const);

  const input: unknown = Object.fromEntries(entries);
  if (Check(schema, input)) return input;

  const unknown = entries.find(([name]) => !types.has(name));
  const [error] = Errors(schema, input);
  const problem = unknown
    ? `there is no argument ${unknown[0]}`
    : `${error?.instancePath.slice(1)} ${error?.message}`.trim();
  const valid = [...types].map(
    ([name, type]) => `${name} (${type}${required.includes(name) ? '' : ', optional'})`,
  );
  throw new ToolError(
    `invalid arguments: ${problem}. The arguments are: ${valid.join(', ') || 'none'}`,
  );
}

/** Null never becomes a text, which would empty a file. */
function coerce(value: unknown, type: string | undefined): unknown {
  if (type === 'string') {
    return typeof value === 'number' || typeof value === 'boolean' ? String(value) : value;
  }
  return typeof value === 'string' ? parseJson(value.toLowerCase(), value.toLowerCase()) : value;
}
