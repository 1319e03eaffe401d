/**
 * Finds the `encrypted` fields that a fleet would store as plain text. Opening a fleet checks the
 * contracts of its definition. Those of signals, and of calls to other fleets, are known only once
 * they are used.
 */
import type { Contract } from '../../../../core/protocol/index.ts';

/** Returns why the fleet cannot store a contract's encrypted fields, or null if it can. */
export type FindUnprotected = (contract: {
  readonly type: string;
  readonly encrypted?: Contract['encrypted'];
}) => string | null;

/** `encryptsOnly` is undefined if the fleet encrypts everything, and empty if it has no key. */
export function unprotectedFinder(encryptsOnly: readonly string[] | undefined): FindUnprotected {
  return ({ type, encrypted = [] }) => {
    if (encryptsOnly === undefined) return null;
    const unprotected = encrypted.filter((field) => !encryptsOnly.includes(field));
    if (unprotected.length === 0) return null;

    const cause =
      encryptsOnly.length === 0
        ? 'the fleet has no key: pass security.keySource to open, or set SKEIN_ENCRYPTION_KEY for skein up'
        : "SKEIN_ENCRYPT=fields covers only the fields of its agents' own contracts: set SKEIN_ENCRYPT=all on every node";
    return `${type} has encrypted fields (${unprotected.join(', ')}), and ${cause}`;
  };
}
