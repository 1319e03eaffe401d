/**
 * Masks sensitive data in the response of any route. A contract can list fields as `encrypted`, and
 * people who have only the viewer role must not see their values.
 */
import { isPlainObject, type Json } from '../../core/kernel/index.ts';
import { METADATA_NAMES } from '../../core/structures/message-metadata.ts';
import { withoutEncrypted } from '../../features/fleet/inspect/values.ts';
import type { ApiContext } from './context.ts';
import type { Person } from './person.ts';

/**
 * The names of the response properties that hold data from a fleet's messages, and so may contain
 * encrypted fields.
 */
const PAYLOADS = new Set(['data', 'result', 'status', ...METADATA_NAMES]);

export type Mask = (response: unknown) => Promise<unknown>;

/**
 * Returns the function that masks a response for this person, or null if they may see everything.
 * Operators may, because their programs need results. Approvers may, because they have to see what
 * they approve. `pathFleet` is the fleet that the URL names.
 */
export function maskFor(
  { roles }: Person,
  { deployments }: ApiContext,
  pathFleet: string | undefined,
): Mask | null {
  if (roles.includes('operator') || roles.includes('approver')) return null;
  return async (response) => {
    // The names of the encrypted fields of each fleet, read at most once per response.
    const fields = new Map<string, Promise<readonly string[]>>();
    const read = async (fleet: string): Promise<readonly string[]> =>
      (await (await deployments.forFleet(fleet)).fleet(fleet))?.outline.encrypted ?? [];
    const hide = async (payload: unknown, fleet: string): Promise<unknown> => {
      if (!fields.has(fleet)) fields.set(fleet, read(fleet));
      const names = await fields.get(fleet)!;
      return names.length === 0 ? payload : withoutEncrypted(payload as Json, names);
    };
    // Copies the response recursively. A payload belongs to the fleet that the nearest enclosing
    // `fleet` property names, or else to `pathFleet`.
    const visit = async (value: unknown, enclosingFleet: string | undefined): Promise<unknown> => {
      if (Array.isArray(value)) return Promise.all(value.map((one) => visit(one, enclosingFleet)));
      if (!isPlainObject(value)) return value;
      const fleet = typeof value['fleet'] === 'string' ? value['fleet'] : enclosingFleet;
      const entries = Object.entries(value).map(async ([key, part]) => {
        const isPayload = fleet !== undefined && PAYLOADS.has(key) && mayHaveFields(part);
        return [key, await (isPayload ? hide(part, fleet) : visit(part, fleet))] as const;
      });
      return Object.fromEntries(await Promise.all(entries));
    };
    return visit(response, pathFleet);
  };
}

/** Whether a value may contain fields: an object, or a string that may be the JSON of one. */
function mayHaveFields(value: unknown): boolean {
  return typeof value === 'string'
    ? value.includes('{')
    : typeof value === 'object' && value !== null;
}
