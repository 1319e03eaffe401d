/** Lifts a halt in every working tree that has it. */
import { dirname } from 'node:path';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { haltEpoch, haltId } from '../../core/protocol/halts/halt-order.ts';
import { findFreezes } from '../../platform/halt/orders.ts';
import type { ResumeReport } from '../../platform/halt/types.ts';
import {
  activeRepositoryHalts,
  otherHomes,
  readHaltRecord,
} from '../../platform/halt/working-trees.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Site } from './run-records.ts';

/** A halt as one working tree has recorded it. */
interface TreeHalt {
  readonly home: string;
  readonly id: string;
  readonly hasNamedOperators: boolean;
}

/**
 * Confirms the resume of a halt. The trees that name operators decide first: until all of them have
 * lifted it, it stays in the others too. So nobody avoids a second signature by changing the
 * directory.
 */
export async function liftHalt(
  site: Site,
  id: string,
  reason: string,
  key: string | null,
): Promise<Outcome<ResumeReport>> {
  const halts = findInAllTrees(site, id);
  if (halts.length === 0) return site.halts.resume(id, reason, key);

  const reports: ResumeReport[] = [];
  for (const halt of halts) {
    if (!halt.hasNamedOperators && reports.some(({ over }) => !over)) break;
    const tree = site.halts.inHome(halt.home);
    let resumed = await tree.resume(halt.id, reason, key);
    // Once one tree has accepted the operator, another that does not know that key may sign with
    // its own.
    if (!resumed.ok && key !== null && reports.length > 0) {
      const signedThere = await tree.resume(halt.id, reason, null);
      if (signedThere.ok) resumed = signedThere;
    }
    if (!resumed.ok) {
      return halt.home === site.places.home ? resumed : refusedElsewhere(id, halt, resumed);
    }
    reports.push(resumed.value);
  }

  const ownReport = reports[halts.findLastIndex(({ home }) => home === site.places.home)];
  const report = reports.find(({ over }) => !over) ?? ownReport ?? reports[0]!;
  // Another tree numbers its halts differently.
  return { ok: true, value: { ...report, id, still: ownReport?.still ?? [] } };
}

/** Lifts the freezes of a scope. Other halts stay active. */
export async function thaw(
  site: Site,
  scope: string,
  key: string | null,
): Promise<Outcome<readonly ResumeReport[]>> {
  const listed = await site.halts.list();
  if (!listed.ok) return listed;
  const frozen = findFreezes(listed.value, scope);
  if (!frozen.ok) return frozen;

  const thawed: ResumeReport[] = [];
  for (const { id } of frozen.value) {
    const lifted = await liftHalt(site, id, 'thaw', key);
    if (!lifted.ok) return lifted;
    thawed.push(lifted.value);
  }
  return { ok: true, value: thawed };
}

/**
 * Where the halt is still active, trees with named operators first. Empty unless it is a halt of
 * the repository.
 */
function findInAllTrees({ places }: Site, id: string): TreeHalt[] {
  const wanted = readHaltRecord(places.home, (register) =>
    register.read().halt(haltEpoch(id) ?? 0),
  );
  if (wanted?.repositoryHalt === undefined || wanted.relayed !== undefined) return [];

  const findIn = (home: string): TreeHalt[] | null =>
    readHaltRecord(home, (register) => {
      const log = register.read();
      const hasNamedOperators = log.orders.some(({ kind }) => kind === 'operators');
      return activeRepositoryHalts(log)
        .filter(({ repositoryHalt }) => repositoryHalt === wanted.repositoryHalt)
        .map(({ epoch }) => ({ home, id: haltId(epoch), hasNamedOperators }));
    });
  const halts = [places.home, ...otherHomes(places.home)].flatMap((home) => findIn(home) ?? []);
  return halts.toSorted((a, b) => Number(b.hasNamedOperators) - Number(a.hasNamedOperators));
}

function refusedElsewhere(
  id: string,
  halt: TreeHalt,
  { problem }: Extract<Outcome<never>, { ok: false }>,
): Outcome<never> {
  const what = `${id} stays active in the working tree ${dirname(halt.home)}, where it is ${halt.id}: ${problem.what}`;
  return {
    ok: false,
    problem: {
      kind: problem.kind,
      what,
      details: problem.details,
      next: `${problem.next} --home ${shellWord(halt.home)}`,
    },
  };
}
