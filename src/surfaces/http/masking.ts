/** Hides the fields that contracts list as `encrypted` from people who may only view, in the response of any route. */
import { isPlainObject, type Json } from '../../core/kernel/index.ts';
import { withoutEncrypted } from '../../features/fleet/inspect/values.ts';
import type { ApiContext } from './context.ts';
import type { Person } from './person.ts';

/** The properties of responses that hold a fleet's data. */
const PAYLOADS = new Set(['data', 'result', 'status', 'attributes']);

export type Mask = (response: unknown) => Promise<unknown>;

/**
 * The function that masks a response for this person. Returns null for an operator, whose programs need results, and for an
 * approver, who has to see what is approved.
 */
export function maskFor({ roles }: Person, { deployments }: ApiContext, pathFleet: string | undefined): Mask | null {
  if (roles.includes('operator') || roles.includes('approver')) return null;
  return async (response) => {
    const fields = new Map<string, Promise<readonly string[]>>();
    const read = async (fleet: string): Promise<readonly string[]> =>
      (await (await deployments.forFleet(fleet)).fleet(fleet))?.outline.encrypted ?? [];
    const hide = async (payload: unknown, fleet: string): Promise<unknown> => {
      if (!fields.has(fleet)) fields.set(fleet, read(fleet));
      const names = await fields.get(fleet)!;
      return names.length === 0 ? payload : withoutEncrypted(payload as Json, names);
    };
    const visit = async (value: unknown, outer: string | undefined): Promise<unknown> => {
      if (Array.isArray(value)) return Promise.all(value.map((one) => visit(one, outer)));
      if (!isPlainObject(value)) return value;
      const fleet = typeof value['fleet'] === 'string' ? value['fleet'] : outer;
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
  return typeof value === 'string' ? value.includes('{') : typeof value === 'object' && value !== null;
}
