/**
 * Makes a process of an earlier release refuse a call for an end user. While it has the memory
 * open, it would ignore the user of these methods, and so read or erase the memories of others.
 * Releases up to 0.7.0 send the same mark.
 */
import { getField } from '../../../core/kernel/index.ts';

const FOR_USER = ':user';
const IGNORED_USER: ReadonlySet<string> = new Set([
  'erase',
  'forget',
  'recallRecords',
  'conflicts',
  'resolve',
  'accept',
]);

export function markedMethod(name: string, args: readonly unknown[]): string {
  return IGNORED_USER.has(name) && args.some((one) => getField(one, 'user') !== undefined)
    ? name + FOR_USER
    : name;
}

export function unmarkedMethod(method: unknown): unknown {
  return typeof method === 'string' && method.endsWith(FOR_USER)
    ? method.slice(0, -FOR_USER.length)
    : method;
}
