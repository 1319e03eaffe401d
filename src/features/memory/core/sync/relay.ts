/**
 * The part of the memory actor that gives the "relay" access to the scopes. The relay is the code
 * that syncs with a shared store, such as Redis or PostgreSQL. It runs outside the actor, but may
 * touch the scopes only during a turn. Its data can be larger than a message, so it registers a job
 * in `RelayJobs` and sends only the job's number.
 *
 * This part also stores claims. A claim is the idempotency key with which a memory was learned,
 * kept until the shared store has that memory.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, isRecordOf } from '../../../../core/ports/tables.ts';
import {
  type Contract,
  defineContract,
  type Envelope,
  Type,
} from '../../../../core/protocol/index.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';

const CLAIM_TABLE: TableOf<'claim', string> = 'claim';

/** An internal request to run a job, which only the host's own process sends. */
export const RelayIntent: Contract<{ job: number }> = defineContract(
  'memory.intent.relay.v1',
  Type.Object({ job: Type.Integer() }, { additionalProperties: false }),
  { durability: 'ephemeral', journal: 'none' },
);

export interface RelayTurn extends Turn {
  readonly scopes: ScopeRegistry;
  /** The pending claims, by memory id. */
  readonly claims: ReadonlyMap<string, string>;
  dropClaim(id: string): void;
  /** Reports that the scope was replaced by its merge with a snapshot. */
  replaced(scope: string): void;
}

export interface RelayJobs {
  /** Whether a `learn` with an idempotency key is stored only once across all replicas. */
  readonly deduplicates: boolean;
  run(job: number, turn: RelayTurn): void;
}

export class Relay implements MemoryPart {
  readonly name = 'relay';
  readonly handles: readonly MessageHandler[] = [
    on(RelayIntent, ({ job }, incoming) => this.#run(job, incoming)),
  ];
  readonly #scopes: ScopeRegistry;
  readonly #jobs: RelayJobs;
  readonly #replaced: (scope: string, turn: Turn) => void;
  readonly #claims: Map<string, string> = new Map();

  constructor(
    scopes: ScopeRegistry,
    jobs: RelayJobs,
    replaced: (scope: string, turn: Turn) => void,
  ) {
    this.#scopes = scopes;
    this.#jobs = jobs;
    this.#replaced = replaced;
  }

  load(record: StoredRecord): void {
    if (isRecordOf(CLAIM_TABLE, record)) this.#claims.set(record.key, record.value);
  }

  /**
   * Stores a claim in the same commit as its memory. Even after a crash, this replica can then find
   * out whether another replica used the same idempotency key first. A key that equals the
   * message's id is only the default, and needs no claim.
   */
  recordClaim(
    { type, id, source, idempotencyKey }: Envelope,
    answer: memory.MemoryAnswer,
    { out }: Turn,
  ): void {
    if (
      !this.#jobs.deduplicates ||
      type !== memory.LearnIntent.type ||
      idempotencyKey === id ||
      !answer.ok
    ) {
      return;
    }
    const key = claimKey(source, idempotencyKey);
    this.#claims.set(answer.id!, key);
    out.put(CLAIM_TABLE, answer.id!, key);
  }

  #run(job: number, incoming: MessageTurn): memory.MemoryAnswer {
    const { speaker: requester, now, ctx, out } = incoming;
    if (!requester.operator) {
      return errorAnswer(
        'denied',
        `${requester.name} may not sync with a shared store: only an operator may`,
      );
    }
    const dropClaim = (id: string): void => {
      if (this.#claims.delete(id)) out.put(CLAIM_TABLE, id, null);
    };
    const replaced = (scope: string): void => this.#replaced(scope, incoming);
    this.#jobs.run(job, {
      now,
      ctx,
      out,
      scopes: this.#scopes,
      claims: this.#claims,
      dropClaim,
      replaced,
    });
    return { ok: true };
  }
}

export function claimKey(agent: string, idempotencyKey: string): string {
  return sha256Hex(JSON.stringify([agent, idempotencyKey]));
}
