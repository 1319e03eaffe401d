/**
 * Records the finished mesh operations (coordinated actions and gathers) of a cluster in the ledger
 * of the fleet's first partition.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput } from '../../../../core/ports/index.ts';
import { type Contract, defineContract, Type } from '../../../../core/protocol/index.ts';
import type { HostInternals } from '../../engine/open.ts';
import type { FleetEffects } from '../../core/index.ts';
import { partitionHost } from '../../names.ts';
import type { ClusterNode } from '../types.ts';

const RecordEntry: Contract<{ readonly entry: unknown }> = defineContract(
  'skein.intent.record-mesh-entry.v1',
  Type.Object({ entry: Type.Unknown() }),
);

/** Resolves once the entry is durable. A repeat with the same key adds nothing. */
export async function appendToLedger(
  node: ClusterNode,
  idempotencyKey: string,
  entry: Json,
  signal: AbortSignal,
): Promise<void> {
  const answer = await node.ask(
    { host: partitionHost(node.fleet.name, 0) },
    { verb: 'mesh-entry', idempotencyKey, entry },
    { signal },
  );
  if (!answer.ok) throw new Error(answer.detail);
}

/** The actor and the command that a partition needs in order to serve `appendToLedger`. */
export const MESH_LEDGER: Pick<HostInternals, 'actors' | 'commands'> = {
  actors: [() => new EntryActor()],
  commands: (submit) => ({
    async 'mesh-entry'({ entry, idempotencyKey }) {
      await submit(RecordEntry, { entry }, { priority: 0, idempotencyKey: String(idempotencyKey) });
      return { ok: true };
    },
  }),
};

class EntryActor implements Actor<ActorInput, unknown, null> {
  readonly name = 'mesh-entries';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [RecordEntry];

  load(): void {}

  handle(input: ActorInput, _context: Context, out: FleetEffects): void {
    if (input.kind === 'message') {
      out.audit({ kind: 'decision', body: (input.envelope.data as { entry: Json }).entry });
    }
  }

  query(): null {
    return null;
  }
}
