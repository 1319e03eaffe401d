/**
 * Handles requests to load memory scopes that are still only on disk, in order to compact them or to derive a damaged entry
 * again.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import type { Scopes } from './scopes.ts';

export interface LoadRequest {
  /** The id of a memory whose record is damaged. Without it, every scope is loaded, verified and compacted if that is due. */
  readonly damaged?: string;
}

/** An internal request that only the host's own process sends. */
export const LoadIntent: Contract<LoadRequest> = defineContract(
  'memory.intent.load.v1',
  Type.Object({ damaged: Type.Optional(Type.String({ maxLength: 1024 })) }, { additionalProperties: false }),
);

export class Loading implements Part {
  readonly name = 'load';
  readonly handles: readonly Handling[] = [on(LoadIntent, (request, heard) => this.#load(request, heard))];
  readonly #scopes: Scopes;
  readonly #compact: (scope: string, turn: Turn) => void;

  constructor(scopes: Scopes, compact: (scope: string, turn: Turn) => void) {
    this.#scopes = scopes;
    this.#compact = compact;
  }

  #load({ damaged }: LoadRequest, heard: Heard): memory.MemoryAnswer {
    const { speaker, out } = heard;
    if (!speaker.operator) return no('denied', `${speaker.name} may not load scopes: only an operator may`);
    if (damaged === undefined) {
      for (const name of this.#scopes.names()) if (this.#scopes.get(name) !== null) this.#compact(name, heard);
      return { ok: true };
    }
    const scope = this.#scopes.of(damaged);
    if (scope === null) return no('not-found', `no log on this host holds the memory ${damaged}`);
    this.#scopes.use(scope.name, out).touch(damaged);
    return { ok: true };
  }
}
