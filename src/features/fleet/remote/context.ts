/**
 * The `ctx` that a remote member's functions get. One process may create tens of thousands for each
 * operation.
 */
import { errorMessage, SkeinError } from '../../../core/kernel/errors.ts';
import { checkArgument, is } from '../../../core/kernel/options.ts';
import type { ActionContext } from '../engine/definition/actions.ts';
import type { ConflictType } from '../mesh/core/index.ts';
import type { AnswerContext } from '../mesh/members/join-types.ts';
import { operationKey } from '../mesh/operation-key.ts';

const CONFLICT_TYPES = [
  'CONTEXT_DIVERGENCE',
  'DATA_CONTRADICTION',
  'TEMPORAL_PARADOX',
  'CAPABILITY_MISMATCH',
  'HASH_MISMATCH',
];

/** What the members of one action or gather share. */
export interface Operation {
  readonly type: string;
  readonly id: string;
  readonly spend: ActionContext['spend'];
}

export interface ActOperation extends Operation {
  /** The target time on this machine's wall clock. */
  readonly localTime: () => number | null;
}

export class MemberContext implements AnswerContext {
  readonly member: string;
  readonly type: string;
  readonly idempotencyKey: string;
  readonly spend: Operation['spend'];
  readonly #controller: Pick<AbortController, 'signal'>;

  constructor(
    member: string,
    { type, id, spend }: Operation,
    controller: Pick<AbortController, 'signal'>,
  ) {
    this.member = member;
    this.type = type;
    this.idempotencyKey = operationKey(id);
    this.spend = spend;
    this.#controller = controller;
  }

  /**
   * A controller creates its signal on first use, which is costly, and most functions never read
   * it.
   */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }
}

export class ActContext extends MemberContext implements ActionContext {
  readonly conflict: ActionContext['conflict'] = throwConflict;
  readonly #localTime: ActOperation['localTime'];

  constructor(
    member: string,
    operation: ActOperation,
    controller: Pick<AbortController, 'signal'>,
  ) {
    super(member, operation, controller);
    this.#localTime = operation.localTime;
  }

  get at(): number | null {
    return this.#localTime();
  }
}

/** The errors that `ctx.conflict` has thrown. */
const conflicts = new WeakMap<object, ConflictType>();

function throwConflict(detail: string, type: ConflictType = 'DATA_CONTRADICTION'): never {
  checkArgument('conflict', 'detail', detail, is.text);
  checkArgument('conflict', 'type', type, is.oneOf(...CONFLICT_TYPES));
  const error = new SkeinError('conflict', detail);
  conflicts.set(error, type);
  throw error;
}

export function describeFailure(error: unknown): {
  readonly error: string;
  readonly conflict?: ConflictType;
} {
  const conflict = conflicts.get(error as object);
  return { error: errorMessage(error), ...(conflict !== undefined && { conflict }) };
}
