/**
 * Handles requests to load memory scopes that are still only on disk, in order to compact them or
 * to derive a damaged entry again.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { type Contract, defineContract, Type } from '../../../../core/protocol/index.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { ScopeRegistry } from './scope-registry.ts';

export interface LoadRequest {
  /**
   * The id of a memory whose record is damaged. Without it, every scope is loaded, verified and
   * compacted if that is due.
   */
  readonly damaged?: string;
}

/** An internal request that only the host's own process sends. */
export const LoadIntent: Contract<LoadRequest> = defineContract(
  'memory.intent.load.v1',
  Type.Object(
    { damaged: Type.Optional(Type.String({ maxLength: 1024 })) },
    { additionalProperties: false },
  ),
);

export class ScopeLoader implements MemoryPart {
  readonly name = 'load';
  readonly handles: readonly MessageHandler[] = [
    on(LoadIntent, (request, incoming) => this.#load(request, incoming)),
  ];
  readonly #scopes: ScopeRegistry;
  readonly #compact: (scope: string, turn: Turn) => void;

  constructor(scopes: ScopeRegistry, compact: (scope: string, turn: Turn) => void) {
    this.#scopes = scopes;
    this.#compact = compact;
  }

  #load({ damaged }: LoadRequest, incoming: MessageTurn): memory.MemoryAnswer {
    const { speaker: requester, out } = incoming;
    if (!requester.operator) {
      return errorAnswer('denied', `${requester.name} may not load scopes: only an operator may`);
    }
    if (damaged === undefined) {
      for (const name of this.#scopes.names()) {
        if (this.#scopes.get(name) !== null) this.#compact(name, incoming);
      }
      return { ok: true };
    }
    const scope = this.#scopes.findByEntryId(damaged);
    if (scope === null) {
      return errorAnswer('not-found', `no log on this host holds the memory ${damaged}`);
    }
    this.#scopes.getForWrite(scope.name, out).invalidate(damaged);
    return { ok: true };
  }
}
