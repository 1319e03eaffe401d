/**
 * Keeps a restore from bringing back users who were erased, or members who were revoked, after the
 * backup. Normally the state directory that is replaced has a record of them, and the restore
 * carries it over (`carry-over.ts`). Without that record, as on a new machine, the fleet is marked,
 * and does not work until `skein forget --apply` or `--none` is run.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { StoreError } from '../../core/ports/index.ts';
import { FLOW_ACTOR, USER_TABLE } from '../../features/fleet/engine/index.ts';
import type { StoredOutline } from '../../features/fleet/inspect/source.ts';
import { KeyFile } from '../../features/fleet/keys/key-file.ts';
import { rowsOf } from '../../features/fleet/keys/key-rows.ts';
import { partitionDirectory } from '../../features/fleet/names.ts';
import { awaitErasures, isAwaitingErasures } from '../../features/fleet/users/erasure-wait.ts';
import { readEntryRange } from '../../runtime/embedded/store/ledger/entries.ts';
import { EmptyStoreError, queryStore } from '../../runtime/embedded/store/reading.ts';

/**
 * Marks the restored fleets in `staging` whose erasures the state directory `home` does not know,
 * unless they have neither end users nor remote members. Returns their names.
 */
export async function holdUnknownErasures(
  home: string,
  staging: string,
  fleets: readonly string[],
): Promise<string[]> {
  const held: string[] = [];
  for (const fleet of fleets) {
    const restored = partitionDirectory(staging, fleet, 0);
    // A local fleet that still has the mark of an earlier restore lacks the record too.
    const isKnown =
      !isAwaitingErasures(home, fleet) &&
      isPresumedSameFleet(partitionDirectory(home, fleet, 0), restored);
    if (isKnown || !(hasUsers(restored) || (await hasRemoteMembers(restored)))) continue;
    awaitErasures(staging, fleet);
    held.push(fleet);
  }
  return held;
}

/**
 * Whether `local` is the fleet that was backed up, so that its record of erasures can be trusted. A
 * fleet that was started empty on a new machine has the same name, but its ledger begins with
 * another entry. A pruned or damaged ledger cannot be compared, and is presumed to be the same.
 */
function isPresumedSameFleet(local: string, restored: string): boolean {
  if (!existsSync(join(local, 'store.db'))) return false;
  const [original] = readEntryRange(join(restored, 'store.db'), 0, 1).entries;
  try {
    const { length, entries } = readEntryRange(join(local, 'store.db'), 0, 1);
    const [first] = entries;
    // A ledger that has been pruned is not that of a new fleet.
    if (first === undefined) return length > 0;
    return original !== undefined && Buffer.compare(first.leaf, original.leaf) === 0;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    // A damaged store counts as the same fleet: damage is the usual reason for a restore, and the
    // list of erasures is a separate file. A store without tables is a new one.
    return !(error instanceof EmptyStoreError);
  }
}

/** A contract that names users is enough, because a source reads its later records again. */
function hasUsers(directory: string): boolean {
  const [links, outlines] = queryStore(join(directory, 'store.db'), [
    { actor: FLOW_ACTOR, table: USER_TABLE, prefix: 'user/', limit: 1 },
    { actor: FLOW_ACTOR, table: 'outline', keys: [FLOW_ACTOR] },
  ]);
  const namesUsers = outlines!.some(
    ({ value }) => Object.keys((JSON.parse(value) as StoredOutline).users ?? {}).length > 0,
  );
  return namesUsers || links!.length > 0;
}

/** Only a member that joined with a token has the field `issuedAt`. */
async function hasRemoteMembers(directory: string): Promise<boolean> {
  return [...rowsOf('name', await new KeyFile(directory).read())].some(
    ([, { issuedAt }]) => issuedAt !== undefined,
  );
}
