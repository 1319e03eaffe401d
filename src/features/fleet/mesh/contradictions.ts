/**
 * Quarantines the members of one node that keep contradicting their peers. That is a critical
 * conflict, which only a person ends.
 */
import { canonicalJson, errorMessage, sha256Hex } from '../../../core/kernel/index.ts';
import type { GatherRequest } from '../../../platform/gather-types.ts';
import type { MemberConflict } from './core/index.ts';
import { Suspicions } from './gather/dissent.ts';
import { type ConflictNode, recordConflicts } from './conflict-records.ts';

const CRITICAL_PRIORITY = 4;

export class Contradictions {
  readonly #suspicions = new Suspicions();
  readonly #node: ConflictNode;
  readonly #sector: string;
  readonly #isolate: (conflict: MemberConflict) => void;

  constructor(node: ConflictNode, sector: string, isolate: (conflict: MemberConflict) => void) {
    this.#node = node;
    this.#sector = sector;
    this.#isolate = isolate;
  }

  /** `compared` has what `GatherTarget.onCompared` was told, by member. */
  judge({ id, type, data }: GatherRequest, compared: ReadonlyMap<string, string | null>): void {
    let question: string | undefined;
    for (const [member, peersSaid] of compared) {
      if (peersSaid === null) {
        this.#suspicions.clear(member, type);
        continue;
      }
      question ??= sha256Hex(canonicalJson(data));
      const gathers = this.#suspicions.add(member, type, { gather: id, question, peersSaid });
      if (gathers !== null) this.#quarantine(member, type, gathers);
    }
  }

  #quarantine(member: string, action: string, gathers: readonly string[]): void {
    const { clock, spending } = this.#node;
    const detail = `it alone contradicted its peers on ${gathers.length} questions of ${action} in a row, in the gathers ${gathers.join(', ')}`;
    const cause = {
      type: 'DATA_CONTRADICTION',
      detail,
      action,
      operation: gathers.at(-1)!,
      heldBy: 'peers',
    } as const;
    const conflict = {
      member,
      sector: this.#sector,
      ...cause,
      at: clock(),
      priority: CRITICAL_PRIORITY,
    };
    this.#isolate(conflict);
    spending.track(
      recordConflicts(this.#node, 'contradicted', [conflict]).catch((error: unknown) =>
        this.#node.warn(`the quarantine of ${member} is not in the ledger: ${errorMessage(error)}`),
      ),
    );
  }
}
